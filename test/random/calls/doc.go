// Package calls plays random histories of leased handlers and saga steps that make several calls to a provider, and of the
// operators who repair them by the manual. The provider's books decide: no call takes effect twice, no saga ends with effects
// that are not accounted for, and nothing stalls.
//
// A history runs one thing at a time, in one process, so its seed repeats it. A failure prints its story.
// ONCEBOX_PAY_SEEDS and ONCEBOX_SAGA_SEEDS say how many histories there are on each store, and ONCEBOX_SEED which is the first.
package calls
