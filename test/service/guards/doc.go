// Package guards has the table of guards and entrances. Each guard is tried at each entrance, unless that names another test for it,
// or says why it does not apply. `go test -v -run TestTable` prints the table.
package guards
