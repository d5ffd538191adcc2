package sagas

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/pgshared/lookout"
	"github.com/oncebox/oncebox/internal/sagas/idle"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// hasDue reads at most one timer of each saga. It ignores definitions, or it would read all that are left for newer runners.
const hasDue = `
SELECT true
FROM (VALUES $sagas) AS wanted (name, floor)
WHERE (
  SELECT true
  FROM oncebox.saga_timer` + db.ByIndex + `
  WHERE consumer = (SELECT id FROM oncebox.consumer WHERE name = wanted.name COLLATE "default" AND NOT shadow)
    AND due_at <= (SELECT oncebox.clock()) AND $which
  ORDER BY due_at
  LIMIT 1)
LIMIT 1`

// forRunners is an alias, so that embedding it adds no exported field.
type forRunners = idle.Handle

// SharesPoll lets the runners of whole, which embeds s, wait in the shared poll.
func SharesPoll(whole idle.Holder, s *Store) { s.forRunners = idle.HandleOf(whole, s.wait) }

// wait is an [idle.Wait] that looks where TakeSagas would. The scan below the floors may be slow, so it has a statement of its
// own. It is not noted in them, so that TakeSagas repeats it.
func (s *Store) wait(ctx context.Context, sagas map[string]int, suspect bool, every time.Duration, rung <-chan struct{}) bool {
	var rows []string
	var scan <-chan time.Time
	scanIn := s.floors.every
	s.floors.mu.Lock()
	for name, definition := range sagas {
		from := "-infinity"
		if known := s.floors.known[wantedSagas{name, definition}]; !suspect && !known.at.IsZero() {
			from, scanIn = known.at.Add(-floorSlack).UTC().Format(time.RFC3339Nano), min(scanIn, s.floors.every-time.Since(known.whole))
			scan = time.After(max(scanIn, every))
		}
		rows = append(rows, fmt.Sprintf("(%s, '%s'::timestamptz)", lookout.Text(name), from))
	}
	s.floors.mu.Unlock()
	due, which := strings.Replace(hasDue, "$sagas", strings.Join(rows, ", "), 1), "due_at >= wanted.floor"
	if suspect {
		which = "vain >= 2"
	}
	news, stop := s.db.Watch(ctx, strings.Replace(due, "$which", which, 1), every)
	defer stop()
	for news != nil {
		select {
		case <-scan:
			if !s.db.MayHold(ctx, strings.Replace(due, "$which", "true", 1)) {
				scan = time.After(max(s.floors.every, every))
				continue
			}
		case <-news:
		case <-rung:
		case <-ctx.Done():
		}
		return true
	}
	return false
}
