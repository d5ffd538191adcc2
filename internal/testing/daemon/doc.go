// Package daemon runs real servers as private child processes, for tests, the demo and
// benchmarks: each in a folder of its own, apart from the terminal's signals, and ended when
// this process dies in any way (Linux).
package daemon
