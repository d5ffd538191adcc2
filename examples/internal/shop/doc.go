// Package shop is scaffolding shared by the examples: the tables of a shop that bills orders, and counters that show
// when an example is done. Your own program does not need it.
package shop
