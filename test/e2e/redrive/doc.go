// Package redrive checks which headers of each subscriber a redriven message keeps. The tests import three brokers'
// clients: beside package store, every user would download them.
package redrive
