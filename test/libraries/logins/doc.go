// Package logins compiles the lines of docs/logins.md, and runs those for Postgres on a server of our own.
package logins
