// Package ratelimit runs the manual's recipe that limits the calls to a provider, in simulated time.
package ratelimit
