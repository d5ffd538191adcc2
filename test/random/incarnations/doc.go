// Package incarnations restarts, fails over and puts back a real Postgres at random, under traffic, while it kills and stops the processes
// of a service. Then it counts what was lost, doubled, reordered or paid twice.
package incarnations
