// Package brokers gives tests and the demo one interface to the real brokers: create a topic, publish, subscribe, check
// a consumer's progress, publish an outbox, and read a topic back. It starts no server.
//
// The build tags nokafka, norabbitmq, noredis, nosql and nosqs each leave a broker out, and with it the download and the
// compiling of its client.
//
// It is a separate module, so that the library does not depend on its adapters.
package brokers
