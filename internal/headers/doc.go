// Package headers holds the formats of the headers that oncebox writes in one package and reads in another: the
// store, the relay, the sinks, the subscribers and the consumer. Released programs read and write these formats, so
// they may be extended but not changed.
package headers
