// Package times has what several services have agreed on.
package times

import "time"

const (
	day = 24 * time.Hour
	// Retention is how long everybody remembers.
	Retention = 14 * day
)
