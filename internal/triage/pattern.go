package triage

import "github.com/oncebox/oncebox/internal/mask"

// Pattern returns the first line of an error with its data masked; see [mask.Pattern].
func Pattern(reason string) string { return mask.Pattern(reason) }
