// Package sqs tests the subscriber, the sink and the broker of consumer/sqs on ElasticMQ. What takes minutes or hours is
// tested on a model of a queue, in simulated time. The promises that all brokers share are in test/e2e and test/faults/crash.
package sqs
