// Package reconcile is `oncebox reconcile`. It reads the files, and prints what internal/repair/compare finds.
//
// docs/reports.md says how each format is read.
package reconcile
