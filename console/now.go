package console

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// heading is what the Now page adds to a rule.
type heading struct {
	// Title is a noun if the needs are counted, and else a sentence.
	Title string
	// Link and Label lead to the page with the fix. They are empty if the console has none.
	Link, Label string
}

const seePaused, seeDeferred, seeJobs = "See the paused consumers", "See the deferred messages", "See the jobs"

var headings = map[triage.Kind]heading{
	triage.UnknownOutcomes: {"unknown outcome", "unknown", "Find out what happened"},
	triage.PaidUnbooked:    {"unbooked payment", "unknown", "See the payments"},
	triage.OverdueSagas:    {"timed-out saga", "consumers", "See the consumers"},
	triage.LateEffects:     {"late effect", "letters", "See the answers that show them"},
	triage.LostMessages:    {Title: "The broker has deleted unread messages"},
	triage.BacklogDrops:    {Title: "A backlog may outlast the broker's retention"},
	triage.GoneBack:        {Title: "The database seems to have gone back"},
	triage.OpenRestore:     {Title: "A restore is under way"},
	triage.PauseIgnored:    {Title: "A process ignores a pause"},
	triage.PauseWindow:     {"A pause may outlast a provider's window", "consumers", seePaused},
	triage.PauseDrops:      {"A pause may outlast the broker's retention", "consumers", seePaused},
	triage.Paused:          {"A consumer is paused", "consumers", seePaused},
	triage.ParkedSagas:     {"parked saga", "sagas", "See where they stand"},
	triage.UntakenSagas:    {"overdue saga", "sagas?set=live", "See which are due"},
	triage.DeadMessages:    {"dead outbox message", "outbox", "See what blocks the outbox"},
	triage.DeadLetters:     {"dead letter", "letters", "See the causes"},
	triage.HeldKeys:        {"held key", "list?holding=1", "See the letters that hold them"},
	triage.StaleEntities:   {Title: "stuck version"},
	triage.Unretried:       {"No process retries deferred messages", "deferred", seeDeferred},
	triage.RetriesBehind:   {"Retries of deferred messages are behind", "deferred", seeDeferred},
	triage.LongDeferred:    {"Messages stay deferred", "deferred", seeDeferred},
	triage.Braking:         {Title: "All messages of a consumer fail"},
	triage.NoProcess:       {"A consumer has no process", "consumers", "See the consumers"},
	triage.CutOff:          {"A process is cut off", "consumers", "See the consumers"},
	triage.RisingTimeouts:  {Title: "More sagas time out"},
	triage.Lagging:         {"Consumers are behind", "consumers", "See the consumers"},
	triage.JobAbandoned:    {"A job is not running", "jobs", seeJobs},
	triage.JobHanging:      {"A job hangs", "jobs", seeJobs},
	triage.JobRetrying:     {"A job keeps being retried", "jobs", seeJobs},
	triage.JobFailed:       {"A job has failed", "jobs", seeJobs},
	triage.NoRelay:         {"No relay is alive", "outbox", "See what waits"},
	triage.SlowOutbox:      {"The outbox is slow", "outbox", "See what waits"},
	triage.BlockedMessages: {"Outbox messages are blocked", "outbox", "See what blocks the outbox"},
	triage.WrongClock:      {Title: "A clock is wrong"},
	triage.Unswept:         {Title: "Clean-up is not running"},
	triage.UnreadStream:    {Title: "Clean-up waits for a group"},
	triage.LongTransaction: {Title: "A transaction stays open"},
}

// maxNamed keeps a trouble of 50 consumers to a line or two.
const maxNamed = 4

// trouble is the needs of one kind.
type trouble struct {
	heading
	triage.Rule
	// Command is the rule's. Beside is that of the page behind Link, if it is another.
	Where, Then, Command, Beside string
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
		var sum int64
		for i := range alike {
			if alike[i].Kind == triage.BlockedMessages { // its title is a sentence
				alike[i].Count = 0
			}
			sum += alike[i].Count
		}
		slices.SortStableFunc(alike, func(a, b triage.Need) int { return cmp.Compare(b.Count, a.Count) })
		kind, next := alike[0].Kind, repair.ForNeed(alike[0])
		one := trouble{heading: headings[kind], Rule: kind.Rule(), Where: where(alike), Then: next.Then, Command: c.command(next.Look.Arguments()...)}
		if sum > 0 {
			one.Title = headline(sum, one.Title)
		}
		switch {
		case kind == triage.DeadMessages && len(down) == 0:
			one.Where = plural(outbox.Parked, "other message") + " blocked"
		case kind == triage.BlockedMessages && len(down) > 0:
			one.Title, one.Then = outageOf(down), "Messages wait in the outbox, and none is lost. Fix this at the broker; the relay then publishes them by itself."
		case kind == triage.DeadLetters:
			one.Beside = c.command(repair.ListCauses{}.Arguments()...)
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
	body := struct {
		Runs  []*run
		Flows []flow
		More  bool
	}{v.runs.going(), foremost(l.Flows), len(l.Flows) > mostFlows}
	if v.roles.Operator != nil {
		body.Flows = append(body.Flows, l.OutboxFlow)
	}
	return v.show(ctx, "now", page{Title: l.title(), Commands: []string{v.command("top")}, Body: body})
}
