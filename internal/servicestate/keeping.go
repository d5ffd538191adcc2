package servicestate

import (
	"context"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// KeepingClaims returns the consumers whose claims no sweeper may delete, because one of their last processes knows no horizon.
func KeepingClaims(ctx context.Context, st *roles.Store) (names []string, err error) {
	if st.ReportFinder == nil {
		return nil, nil
	}
	reports, err := st.ReportFinder.FindReports(ctx, "", store.ReportsCurrent)
	enforcedAt := make(map[string]time.Time)
	for _, report := range slices.Backward(reports) {
		if !report.Consumer.Shadow {
			enforcedAt[report.Consumer.Name] = report.At
		}
	}
	for _, report := range reports {
		isReplaced := report.Consumer.Shadow && report.At.Before(enforcedAt[report.Consumer.Name])
		if report.Settings.Retention >= horizon.Indefinite && !report.Settings.Retired && !isReplaced {
			names = append(names, report.Consumer.Name)
		}
	}
	return names, err
}
