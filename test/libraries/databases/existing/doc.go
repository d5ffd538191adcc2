// Package existing holds docs/existing.md to its word, on real brokers and with kill -9.
//
// Package loops has the loops of that page. The other folders each have a program before and after it has adopted oncebox:
// announced and queued with a service, and invoices with the middleware.
package existing
