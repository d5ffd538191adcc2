// Package logs has the tests of what a program hears that sets no logger: nothing while all is well, one line
// for each message that is given up, and two for each outage.
package logs
