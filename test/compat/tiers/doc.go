// Package tiers shows that a store can implement one tier of package store and no more. store_test.go is such a store,
// written from the exported API alone; the tests run the contract, a leased consumer and the HTTP guard on it.
package tiers
