package world

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// Each run of billing has a name. It is in a header of the run's events, and at the end of its line in the books. So the books tell
// which events have committed, and in which order.
const runHeader, beforeRun = "run", " #"

// reminderDelay is that of the event which billing sends beside its invoice.
const reminderDelay = 10 * time.Minute

// publishers has the services that publish to each topic.
var publishers = map[string][]string{
	topicInvoices: {"shop"}, topicReminders: {"shop"}, topicNotes: {"shop"}, topicDepot: {"shop"}, topicTill: {"shop"}, topicAnswers: {"depot", "payments"},
}

// events returns what relays have published to a topic, without the copies of dead letters.
func (w *world) events(topic string) []site.Message {
	return slices.DeleteFunc(w.site.Stored(topic), func(one site.Message) bool { return one.Metadata[headers.Redrive] != "" })
}

// invoices counts those of each order, as their receiver tells them apart.
func (w *world) invoices() map[string]int {
	counts, keys := make(map[string]int), make(map[string]bool)
	for _, one := range w.site.Stored(topicInvoices) {
		var event invoice
		check(json.Unmarshal(one.Payload, &event))
		key := event.Number
		if w.setup.Has("message-ids") {
			key = one.ID
		}
		if !keys[key] {
			keys[key] = true
			counts[event.ID]++
		}
	}
	return counts
}

// copyWarnings is a log that only notes when a relay has warned of late copies.
type copyWarnings struct{ last *atomic.Pointer[time.Time] }

func (copyWarnings) Enabled(_ context.Context, level slog.Level) bool { return level == slog.LevelWarn }
func (c copyWarnings) WithAttrs([]slog.Attr) slog.Handler             { return c }
func (c copyWarnings) WithGroup(string) slog.Handler                  { return c }
func (c copyWarnings) Handle(_ context.Context, record slog.Record) error {
	if strings.Contains(record.Message, "may have been published days ago") {
		c.last.Store(&record.Time)
	}
	return nil
}

// checkCopies expects each event once.
func (a *audit) checkCopies() {
	for topic, services := range publishers {
		last := make(map[string]site.Message)
		for _, one := range a.events(topic) {
			id := idIn(one.Payload)
			name := id
			if topic == topicDepot || topic == topicTill || topic == topicAnswers { // a purchase has several
				name = one.ID
			}
			before, has := last[name]
			if last[name] = one; !has {
				continue
			}
			isLost := func(service string) bool {
				return slices.ContainsFunc(a.homes[service].restores, func(r restored) bool {
					return !before.At.Before(r.backup) && !before.At.After(r.at) && !one.At.Before(r.at)
				})
			}
			isRepeat := a.used.lets(restoreRepeats, slices.ContainsFunc(services, isLost))
			isCopy := before.ID == one.ID && (isRepeat || before.Metadata[runHeader] == one.Metadata[runHeader])
			warned := a.warnedOfCopies.Load()
			isLate := isCopy && a.keeps() > 0 && one.At.Sub(before.At) >= a.keeps()
			a.expect(a.used.lets(copyOutlasts, isLate && warned != nil && warned.After(before.At)) || isRepeat, doubled, "an event of "+topic+" is published twice", id)
		}
	}
}

// checkRuns expects only the events of runs that have committed: invoices in the order of their commits, and reminders after their delay.
func (a *audit) checkRuns() {
	shop := a.homes["shop"]
	invoices, reminders := a.events(topicInvoices), a.events(topicReminders) // before the books, since processes run meanwhile
	committed := make(map[string]bool)
	for _, life := range append(slices.Clone(shop.restores), restored{lost: a.site.Books(shop.number)}) {
		latest := make(map[string]int) // by account
		for _, line := range life.lost {
			_, run, _ := strings.Cut(line, beforeRun)
			committed[run] = true
			if place := slices.IndexFunc(invoices, func(one site.Message) bool { return one.Metadata[runHeader] == run }); place >= 0 {
				of := a.ledger.intent(idIn(invoices[place].Payload))
				a.expect(place >= latest[of.account()], reordered, "an event passes an earlier one of its key", of.Name)
				latest[of.account()] = place
			}
		}
	}
	for _, one := range slices.Concat(invoices, reminders) {
		a.expect(committed[one.Metadata[runHeader]], revived, "an event is published without its commit", idIn(one.Payload))
	}
	for _, one := range reminders {
		a.expect(one.At.Sub(a.ledger.timeOfRun(one.Metadata[runHeader])) >= reminderDelay, revived, "a delayed event is published early", idIn(one.Payload))
	}
}
