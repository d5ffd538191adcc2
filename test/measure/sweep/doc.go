// Command sweep measures clean-up under load: expired claims are removed while writers claim and
// commit, by a Sweeper and by one DELETE, on the same data and in the same run. It also checks that no
// order took effect twice meanwhile.
package main
