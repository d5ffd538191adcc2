// Package lifecycle tests pauses, start points and rebuilds on real servers. program_test.go has the service, which runs in the test or in
// a process that is killed. Its consumers write what they handle into a book, which bed_test.go compares with what was sent.
package lifecycle
