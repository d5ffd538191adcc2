// Package shop is scaffolding shared by the examples: the tables of a shop that bills orders, and ways to wait until
// an example is done. Your own program does not need it.
package shop
