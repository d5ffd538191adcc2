// Package existing holds docs/existing.md to its word, on real brokers and with kill -9.
//
// Package loops has the loops of that page. The folders transfers and invoices each have a program before and after it has adopted
// oncebox, and the repository that both share.
package existing
