package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// flow is how messages pass a consumer, or the outbox.
type flow struct {
	Name, Link string
	// Reads is its topic and its types, and Readers its processes.
	Reads, Readers string
	Pace           pace
	Graph          graph
	// Waiting has what it keeps for an operator or for a retry.
	Waiting []tab
}

// pace says whether it keeps up.
type pace struct{ Sign, Text, Detail string }

// keepsUpWithin is the lag that an ordinary burst or a deployment causes.
const keepsUpWithin = time.Minute

// flowsOf returns the consumers by name, without jobs, sagas and those that are retired.
func flowsOf(f triage.Facts, contracts triage.Contracts, counted servicestate.Traffic) (flows []flow) {
	states, reports := make(map[string]store.ConsumerState), make(map[string][]store.Reported)
	for name := range contracts {
		states[name] = store.ConsumerState{Consumer: store.Consumer{Name: name}}
	}
	for _, one := range f.Whole.Consumers {
		if before := states[one.Name]; !one.Shadow || one.SeenAt.After(before.SeenAt) {
			one.Letters = max(one.Letters, before.Letters)
			states[one.Name] = one
		}
	}
	for _, one := range f.Reports {
		reports[one.Consumer.Name] = append(reports[one.Consumer.Name], one)
	}
	for _, name := range slices.Sorted(maps.Keys(states)) {
		state, own, signed := states[name], reports[name], contracts[name]
		var last store.Settings
		if len(own) > 0 {
			last = own[0].Settings
		}
		isUsed := signed != nil && signed.Retired.IsZero() || signed == nil && len(own) > 0 && !last.Retired
		waiting := waitingAt(f, state)
		if last.Job != nil || last.Front == "schedule" || !isUsed && len(waiting) == 0 {
			continue
		}
		topics := strings.ReplaceAll(last.Topics, "\n", ", ")
		if signed != nil {
			topics = cmp.Or(signed.Last().Topic, topics)
		}
		flows = append(flows, flow{
			Name: name, Reads: readsOf(topics, contracts.Types(name), state.Shadow), Readers: readersOf(f, state, own), Pace: paceOf(f, name, last),
			Graph: graphOf(counted, name, f.Whole.Now, "handled", "failed"), Waiting: waiting,
		})
	}
	return flows
}

func readsOf(topics string, types []string, observes bool) string {
	var parts []string
	if topics != "" {
		parts = append(parts, "topic "+topics)
	}
	if len(types) > 0 {
		parts = append(parts, someOf(types))
	}
	if observes {
		parts = append(parts, "observes")
	}
	return strings.Join(parts, " · ")
}

// someOf keeps a list of names to a line.
func someOf(names []string) string {
	if len(names) > maxNamed {
		return strings.Join(names[:maxNamed], ", ") + " and " + number(len(names)-maxNamed) + " more"
	}
	return strings.Join(names, ", ")
}

// readersOf names the processes of a service. Any other shows itself only by its reports, which come with messages.
func readersOf(f triage.Facts, state store.ConsumerState, reports []store.Reported) string {
	now, fact := f.Whole.Now, f.Standings[state.Name]
	if hosts := fact.Hosts(now); len(hosts) > 0 {
		return processes(len(hosts)) + " on " + someOf(census.Distinct(hosts))
	}
	recent := slices.DeleteFunc(slices.Clone(reports), func(one store.Reported) bool { return now.Sub(one.At) >= triage.Silent })
	switch {
	case !fact.At.IsZero():
		return "last read " + ago(now, fact.At)
	case len(recent) > 0:
		return processes(len(recent))
	case !state.SeenAt.IsZero():
		return "last message " + ago(now, state.SeenAt)
	}
	return ""
}

func processes(count int) string {
	if count == 1 {
		return "1 process"
	}
	return number(count) + " processes"
}

// paceOf says "keeps up" only if something current shows that.
func paceOf(f triage.Facts, name string, last store.Settings) pace {
	now, fact := f.Whole.Now, f.Standings[name]
	lag, known := f.LagOf(name)
	unread, detail := fact.UnreadAt(now), ""
	if unread != nil {
		detail = number(*unread) + " unread, asked " + ago(now, fact.At)
	}
	if _, told := fact.Behind(); !told { // a report shows no lag if messages have no timestamps
		known = known && lag > 0
	}
	switch {
	case f.Pauses.Has(name):
		return pace{"wait", "Paused", detail}
	case !fact.At.IsZero() && !fact.IsCurrent(now):
		return pace{"warn", "No process reads it", ""}
	case !fact.At.IsZero() && !fact.IsFresh(now):
		return pace{"warn", "Its processes have gone silent", "last heard " + ago(now, fact.At)}
	case known && lag >= keepsUpWithin && (unread == nil || *unread > 0):
		return pace{"warn", "Behind by " + triage.Age(lag), detail}
	case last.Braking:
		return pace{"warn", "All messages fail", detail}
	case known, unread != nil && *unread == 0:
		return pace{"done", "Keeps up", detail}
	case last.Front == "http", last.Front == "webhook":
		return pace{"done", "Takes requests, and has no backlog", ""}
	}
	return pace{"ask", "Lag unknown", detail}
}

func waitingAt(f triage.Facts, state store.ConsumerState) (all []tab) {
	add := func(count int64, noun, page string, pairs ...string) {
		if count > 0 {
			all = append(all, tab{Link: link(page, append(pairs, "consumer", state.Name)...), Name: headline(count, noun)})
		}
	}
	add(state.Letters, "dead letter", "letters")
	if !state.Shadow {
		add(state.Stuck+state.Unresolved, "unknown outcome", "unknown")
	}
	for _, one := range f.Deferrals {
		if one.Consumer == state.Name {
			add(waiting(one), "deferred message", "deferred")
			add(one.Held, "held key", "list", "holding", "1")
		}
	}
	return all
}

// flowOfOutbox is the outbox as one more row among the consumers.
func flowOfOutbox(state store.OutboxState, counted servicestate.Traffic, now time.Time) flow {
	one := flow{Name: "Outbox", Link: "outbox", Readers: plural(state.Relays, "relay") + " alive", Graph: graphOf(counted, servicestate.TrafficOutbox, now, "published", "parked")}
	switch oldest := state.Oldest(); {
	case oldest > 0 && state.Relays == 0:
		one.Pace = pace{"warn", "No relay publishes it", "the oldest has waited " + triage.Age(oldest)}
	case state.Relays == 0:
		one.Pace = pace{"wait", "No relay is alive", "no message is known to wait"}
	case oldest >= keepsUpWithin:
		one.Pace = pace{"warn", "Behind by " + triage.Age(oldest), ""}
	default:
		one.Pace = pace{"done", "Keeps up", ""}
	}
	if parked := state.Parked + state.Dead; parked > 0 {
		one.Waiting = []tab{{Link: "outbox", Name: headline(parked, "parked message")}}
	}
	return one
}

// mostFlows is how many consumers the first page shows.
const mostFlows = 12

// foremost returns the consumers for the first page, still by name: those that don't keep up, and then the busiest.
func foremost(all []flow) []flow {
	urgency := func(one flow) int { return slices.Index([]string{"wait", "warn"}, one.Pace.Sign) }
	chosen := slices.SortedStableFunc(slices.Values(all), func(a, b flow) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(b.Graph.Peak, a.Graph.Peak))
	})
	chosen = chosen[:min(len(chosen), mostFlows)]
	slices.SortFunc(chosen, func(a, b flow) int { return cmp.Compare(a.Name, b.Name) })
	return chosen
}

// graph is an hour as bars. Those of failures hang below the axis, so that no colour is needed to tell them.
type graph struct {
	// Handled, Duplicates and Failed are the paths of its bars.
	Handled, Duplicates, Failed string
	// Sums is its legend. Peak is the count of its highest bar, and zero if nothing was counted. Rate is what the latest
	// minute has handled whose counts are all saved.
	Sums       []count
	Peak, Rate int64
}

// The size of a graph, as in its template.
const barWidth, aboveAxis, belowAxis = 4, 30, 10

// graphOf takes the words for what is handled, and for what has failed.
func graphOf(counted servicestate.Traffic, name string, now time.Time, handled, failed string) graph {
	hour := counted.HourOf(name, now)
	sum := hour.Sum()
	g := graph{Rate: counted.HourOf(name, now.Add(-servicestate.SavedWithin))[servicestate.TrafficMinutes-2].Handled, Sums: []count{{int(sum.Handled), handled, "handled"}}}
	if sum.Duplicates > 0 {
		g.Sums = append(g.Sums, count{int(sum.Duplicates), "duplicate", "duplicates"})
	}
	g.Sums = append(g.Sums, count{int(sum.Failed), failed, "failed"})
	for _, one := range hour {
		g.Peak = max(g.Peak, one.Handled+one.Duplicates, one.Failed)
	}
	for minute, one := range hour {
		bar := func(path *string, count, from, direction, most int64) (height int64) {
			if count == 0 {
				return 0
			}
			height = min(max(count*aboveAxis/g.Peak, 2), most) // one among thousands is still to be seen
			*path += fmt.Sprintf("M%d %dv%d", minute*barWidth+barWidth/2, from, direction*height)
			return height
		}
		below := bar(&g.Handled, one.Handled, aboveAxis, -1, aboveAxis)
		bar(&g.Duplicates, one.Duplicates, aboveAxis-min(below, aboveAxis-2), -1, aboveAxis)
		bar(&g.Failed, one.Failed, aboveAxis+1, 1, belowAxis)
	}
	return g
}
