// Package payments describes the rows of a provider's export, whatever their file's format: what each is about, its state, and its money.
//
// Start with [Row]. [Summary.Total] adds up the amounts of a payment. An amount that can be read in two ways is an [Obstacle], never a guess.
package payments
