// Package databases shows each library of docs/databases.md in the transaction of a claim. The code on that page is
// the code of its tests.
package databases
