package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// advice is the Now page's text for one kind of need.
type advice struct {
	// Title is a noun if the needs have counts, and else a sentence.
	Title, Then string
	// Link and Label lead to the page with the fix. They are empty if the console has none.
	Link, Label string
}

var advices = map[triage.Kind]advice{
	triage.UnknownOutcomes: {"unknown outcome", "A customer may have been charged. Providers remember a call only for a while.", "unknown", "Find out what happened"},
	triage.ParkedSagas:     {"parked saga", "What they have done so far stays half done until you decide.", "sagas", "See where they stand"},
	triage.UntakenSagas:    {"overdue saga", "No runner takes them. Start one that has their version.", "sagas?set=live", "See which are due"},
	triage.DeadMessages:    {"dead outbox message", "The relay's retries are exhausted. Unless skipped, a message holds up the later ones of its key.", "outbox", "See what blocks the outbox"},
	triage.DeadLetters:     {"dead letter", "They are kept until you redrive or drop them.", "letters", "See the causes"},
	triage.HeldKeys:        {"held key", "Later messages of these keys wait until their dead letter is redriven or dropped.", "list?holding=1", "See the letters that hold them"},
	triage.Unretried:       {"No process retries deferred messages", "The database has their only copy. Start a process in which their consumer defers their topic.", "", ""},
	triage.LongDeferred:    {"Messages stay deferred", "Later messages of their keys wait too. The consumer's log says why they fail.", "", ""},
	triage.Lagging:         {"Consumers are behind", "Look for a slow handler, or add workers.", "", ""},
	triage.JobFailed:       {"A job has failed", "Its record has the error.", "", ""},
	triage.JobAbandoned:    {"A job is not running", "Start the process that schedules it.", "", ""},
	triage.NoRelay:         {"No relay is alive", "Nothing is published, and nothing is lost. Start the service that runs the relay.", "outbox", "See what waits"},
	triage.SlowOutbox:      {"The outbox is slow", "Look at the broker, and at the relay's log.", "outbox", "See what waits"},
	triage.BlockedMessages: {"Outbox messages are held up", "The broker has not accepted them, and later messages of their keys wait too. The relay keeps trying.", "outbox", "See what blocks the outbox"},
	triage.Unswept:         {"Clean-up is not running", "Tables grow meanwhile. Start the service that runs the sweeper, or sweep once by this command.", "", ""},
	triage.LongTransaction: {"A transaction stays open", "Find its session in pg_stat_activity, and end it.", "", ""},
}

// maxNamed keeps a trouble of 50 consumers to a line or two.
const maxNamed = 4

// trouble is the needs of one kind.
type trouble struct {
	advice
	Urgent         bool
	Where, Command string
}

// troubles groups needs by kind, urgent ones first. down are the topics that are unavailable.
func (c *Console) troubles(needs []triage.Need, outbox store.OutboxState, down []string) []trouble {
	var urgent, other []trouble
	for _, alike := range groups(needs, func(one triage.Need) string {
		if outbox.Dead > 0 && len(down) == 0 && one.Kind == triage.BlockedMessages { // one cause, one entry
			return string(triage.DeadMessages)
		}
		return string(one.Kind)
	}) {
		slices.SortStableFunc(alike, func(a, b triage.Need) int { return cmp.Compare(b.Count, a.Count) })
		kind := alike[0].Kind
		one := trouble{advices[kind], kind.Urgent(), where(alike), c.command(alike[0].Next...)}
		var sum int64
		for _, need := range alike {
			sum += need.Count
		}
		if one.Title = cmp.Or(one.Title, strings.TrimSuffix(string(kind), "s")); sum > 0 {
			one.Title = headline(sum, one.Title)
		}
		switch kind {
		case triage.DeadMessages:
			if len(down) == 0 {
				one.Where = plural(outbox.Parked, "other message") + " held up"
			}
		case triage.BlockedMessages:
			if len(down) > 0 {
				one.Title, one.Then = outageOf(down), "Messages wait in the outbox, and none is lost. Fix this at the broker; the relay then publishes them by itself."
			}
		case triage.DeadLetters:
			one.Command = c.command("dead", "causes")
		case triage.Unswept:
			one.Command = c.command("sweep")
		}
		if one.Urgent {
			urgent = append(urgent, one)
		} else {
			other = append(other, one)
		}
	}
	return append(urgent, other...)
}

// outageOf is the title for unavailable topics.
func outageOf(topics []string) string {
	if len(topics) == 1 {
		return "Topic " + topics[0] + " is unavailable"
	}
	named := strings.Join(topics[:min(len(topics), maxNamed)], ", ")
	if len(topics) > maxNamed {
		named += " and others"
	}
	return "Topics " + named + " are unavailable"
}

func where(alike []triage.Need) string {
	var parts []string
	for _, one := range alike[:min(len(alike), maxNamed)] {
		if one.Count > 0 {
			one.What = capped(one.Count)
		}
		parts = append(parts, one.String())
	}
	if len(alike) > maxNamed {
		parts = append(parts, "and "+number(len(alike)-maxNamed)+" more")
	}
	return strings.Join(parts, " · ")
}

// groups groups values by key, in order of first appearance.
func groups[T any](all []T, key func(T) string) (grouped [][]T) {
	places := make(map[string]int)
	for _, one := range all {
		name := key(one)
		if _, known := places[name]; !known {
			places[name], grouped = len(grouped), append(grouped, nil)
		}
		grouped[places[name]] = append(grouped[places[name]], one)
	}
	return grouped
}

func (v *visit) now(ctx context.Context) error {
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	return v.show(ctx, "now", page{Title: l.title(), Commands: []string{v.command("top")}, Body: v.runs.going()})
}
