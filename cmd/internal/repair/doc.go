// Package repair has the commands that inspect and change what a store holds, a file for each subject: dead letters,
// claims, records, sagas, restores, the outbox, the audit trail and sweeping. console.go serves the same in a browser.
//
// Each command takes the roles of package store that it needs; see [cli.Role].
package repair
