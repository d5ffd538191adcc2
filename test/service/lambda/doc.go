// Package lambda tests a service as a function for SQS, on each store. Most tests call its handler directly. Those that
// kill or freeze it run the test binary as an instance.
package lambda
