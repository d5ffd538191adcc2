// Package sqs is for programs on Amazon SQS or Lambda. It reads and writes standard and FIFO queues of Amazon SQS, with your
// client of the AWS SDK.
//
//   - [Broker] is the broker of a service.
//   - [Lambda] runs that service as a function on AWS Lambda.
//   - [Subscriber] is for a Watermill router of your own, and [Sink] for a relay of your own.
//
// A topic is the name or the URL of a queue. Each queue has one consumer, in any number of processes.
//
// It is tested on ElasticMQ, and has not run on Amazon's service. See docs/sqs.md.
package sqs
