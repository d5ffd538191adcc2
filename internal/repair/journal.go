package repair

import (
	"context"
	"log/slog"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
)

// Journal logs a warning when a rule begins to hold for something, and a line when it ends. It is not safe for concurrent
// use.
type Journal struct {
	logger *slog.Logger
	store  *roles.Store
	open   map[subject]*episode
}

type subject struct {
	kind  triage.Kind
	whose string
}

// episode is the time for which a rule holds.
type episode struct {
	began  time.Time
	logged bool
}

// NewJournal returns a journal about st, which it asks only for [store.Advising].
func NewJournal(st *roles.Store, logger *slog.Logger) *Journal {
	return &Journal{logger: logger, store: st, open: make(map[subject]*episode)}
}

// Note logs what has changed since the last call. now is the store's time. A rule that holds for a moment in a restart is
// logged when it is found twice in a row.
func (j *Journal) Note(ctx context.Context, now time.Time, needs []triage.Need) {
	open := make(map[subject]*episode)
	for _, one := range needs {
		about, rule := subject{one.Kind, one.Whose}, one.Kind.Rule()
		if open[about] != nil { // such as a further part that is not swept
			continue
		}
		found, known := j.open[about]
		if !known {
			found = &episode{began: now}
		}
		open[about] = found
		if !found.logged && (known || !rule.Passing) {
			found.logged = true
			j.logger.WarnContext(ctx, "needs an operator", "rule", string(one.Kind), "of", one.Whose, "what", one.What,
				"next", triage.CommandOn(j.store, ForNeed(one).Look.Arguments()...), "runbook", rule.URL())
		}
	}
	for about, was := range j.open {
		if was.logged && open[about] == nil {
			j.logger.InfoContext(ctx, "needs an operator no longer", "rule", string(about.kind), "of", about.whose, "after", triage.Age(now.Sub(was.began)))
		}
	}
	j.open = open
}
