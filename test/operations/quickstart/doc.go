// Package quickstart follows docs/quickstart.md as a reader does: with its program, its commands and Kafka's own tools, on a
// Kafka that also asks for TLS, a login and rights.
package quickstart
