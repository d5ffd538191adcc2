package triage

import (
	"context"
	"log/slog"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// Journal logs a warning when a rule begins to hold for something, and a line when it ends. It is not safe for concurrent
// use.
type Journal struct {
	logger  *slog.Logger
	command func(arguments ...string) string
	open    map[subject]*episode
}

type subject struct {
	kind  Kind
	whose string
}

// episode is the time for which a rule holds.
type episode struct {
	began  time.Time
	logged bool
}

// NewJournal returns a journal about st, which it asks only for [store.Advising].
func NewJournal(st *roles.Store, logger *slog.Logger) *Journal {
	j := &Journal{logger: logger, command: CommandOf, open: make(map[subject]*episode)}
	if advising := st.Advising; advising != nil {
		j.command = advising.Command
	}
	return j
}

// Note logs what has changed since the last call. now is the store's time. A rule that holds for a moment in a restart is
// logged when it is found twice in a row.
func (j *Journal) Note(ctx context.Context, now time.Time, needs []Need) {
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
		if open[about] = found; !found.logged && (known || !rule.passing) {
			found.logged = true
			j.logger.WarnContext(ctx, "needs an operator", "rule", string(one.Kind), "of", one.Whose, "what", one.What,
				"next", j.command(one.Next...), "runbook", rule.URL())
		}
	}
	for about, was := range j.open {
		if was.logged && open[about] == nil {
			j.logger.InfoContext(ctx, "needs an operator no longer", "rule", string(about.kind), "of", about.whose, "after", Age(now.Sub(was.began)))
		}
	}
	j.open = open
}
