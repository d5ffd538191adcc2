// Package routers runs one table of handlers without the HTTP guard, behind it and in Observe mode: on real servers,
// with HTTP/1.1 and HTTP/2, and with net/http, gin, echo and chi wired as docs/http.md says.
package routers
