package triage

import (
	"slices"

	"github.com/oncebox/oncebox/store"
)

// IsRetired reports whether an operator has retired a consumer since its last report. reports must be sorted newest first.
func IsRetired(reports []store.Reported, consumer string) bool {
	last := slices.IndexFunc(reports, func(one store.Reported) bool { return one.Consumer.Name == consumer })
	return last >= 0 && reports[last].Settings.Retired
}
