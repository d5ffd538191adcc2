package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// repair is what an operator can do to a parked message.
type repair struct {
	// name is that of its command.
	name, label, done, then string
	do                      func(st store.Operator, ctx context.Context, order store.Order) error
}

var repairs = []repair{
	{"retry", "Retry", "retried", "Fix the cause of the error first. What waits behind a message follows it in order; one that was skipped arrives out of order.", store.Operator.RetryParked},
	{"skip", "Skip", "skipped", "What waits behind is published, so receivers see a hole. A skipped message stays here, and can be retried later.", store.Operator.SkipParked},
	{"drop", "Drop", "dropped", "A dropped message is deleted, and never published. What waits behind it goes on.", store.Operator.DropParked},
}

// blockage groups a topic's messages that failed in the same way. ParkedMessage is the first.
type blockage struct {
	store.ParkedMessage
	Count  int
	Offers []offer
	// Outage means that they wait for their topic. Error is then the broker's, or empty if none of them was tried.
	Outage bool
}

// waitsForTopic is the error that relays store for a message that they have not tried, because its topic is unavailable.
const waitsForTopic = "waits for its topic"

// showsOutage reports whether a message was last held up by an outage of its topic.
func showsOutage(m store.ParkedMessage) bool {
	return !m.Dead && (m.Error == waitsForTopic || strings.Contains(m.Error, outbox.ErrTopicOutage.Error()))
}

// unavailable returns the topics that the messages show to be unavailable, in order of first appearance.
func unavailable(parked []store.ParkedMessage) (topics []string) {
	for _, one := range parked {
		if showsOutage(one) && !slices.Contains(topics, one.Topic) {
			topics = append(topics, one.Topic)
		}
	}
	return topics
}

// held is a parked message, with the number of the one that it waits behind if that is on the page.
type held struct {
	store.ParkedMessage
	Behind int64
}

func (v *visit) outbox(ctx context.Context) error {
	after := v.form.number("after")
	if v.form.err != nil {
		return v.form.err
	}
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	// Query dead messages separately: thousands of others may wait between two of them.
	failed, err := v.optional.outbox.ListParked(ctx, after, pageSize, true)
	if err != nil {
		return err
	}
	parked, err := v.optional.outbox.ListParked(ctx, after, pageSize+1, false)
	if err != nil {
		return err
	}
	if len(parked) == 0 && after > 0 { // an empty page would say that all is well
		return v.redirect("outbox")
	}
	var body struct {
		Blockages []blockage
		Rows      []held
		Next      string
	}
	if len(parked) > pageSize {
		parked, body.Next = parked[:pageSize], link("outbox", "after", fmt.Sprint(parked[pageSize-1].Number))
	}
	heads := make(map[string]int64)
	for _, one := range parked {
		body.Rows = append(body.Rows, held{one, heads[one.Key]})
		// One that was never tried may wait behind a message of an earlier page.
		if one.Released || heads[one.Key] != 0 || after > 0 && one.Attempts == 0 {
			continue
		}
		if one.Key != "" {
			heads[one.Key] = one.Number
		}
		if !one.Dead {
			failed = append(failed, one)
		}
	}
	body.Blockages = v.blockages(failed, unavailable(parked))
	return v.show(ctx, "outbox", page{
		Title: headline(l.Outbox.Parked+l.Outbox.Dead, "parked message"), Commands: []string{v.command("outbox", "parked"), v.command("outbox", "status")}, Body: body,
	})
}

// blockages groups failed messages by cause. An outage of a topic is one cause, whatever error each message has got.
func (v *visit) blockages(failed []store.ParkedMessage, down []string) (all []blockage) {
	inOutage := func(m store.ParkedMessage) bool { // attempts count only a message's own failures
		return showsOutage(m) || !m.Dead && m.Attempts == 0 && slices.Contains(down, m.Topic)
	}
	for _, alike := range groups(failed, func(m store.ParkedMessage) string {
		if inOutage(m) {
			return digest(m.Topic)
		}
		return digest(m.Topic, string(m.State()), triage.Pattern(m.Error))
	}) {
		b := v.blockage(alike)
		if b.Outage = inOutage(alike[0]); b.Outage {
			b.Error = ""
			if tried := slices.IndexFunc(alike, func(m store.ParkedMessage) bool { return m.Error != waitsForTopic }); tried >= 0 {
				b.Error = alike[tried].Error
			}
		}
		all = append(all, b)
	}
	return all
}

func (v *visit) blockage(alike []store.ParkedMessage) blockage {
	b, state := blockage{ParkedMessage: alike[0], Count: len(alike)}, alike[0].State()
	var numbers []string
	for _, one := range alike {
		numbers = append(numbers, fmt.Sprint(one.Number))
	}
	for _, one := range repairs {
		if one.name != "skip" || state == store.ParkedDead {
			b.Offers = append(b.Offers, v.offer(offer{
				Action: RepairOutbox, Label: one.label + " " + plural(len(alike), "message"), Then: one.then, Grave: one.name == "drop",
				Fields:   map[string]string{"verb": one.name, "numbers": strings.Join(numbers, " "), "state": string(state)},
				Commands: []string{v.order(slices.Concat([]string{"outbox", one.name}, numbers, []string{"--expect", string(state)})...)},
			}))
		}
	}
	return b
}

func (v *visit) repairOutbox(ctx context.Context) error {
	f, st := &v.form, v.optional.outbox
	numbers, state, why := f.several("numbers"), store.ParkedState(f.Get("state")), f.why()
	at := slices.IndexFunc(repairs, func(one repair) bool { return one.name == f.Get("verb") })
	if f.check("verb", at >= 0); f.err != nil {
		return f.err
	}
	var orders []store.Order
	for _, text := range numbers {
		number, err := strconv.ParseInt(text, 10, 64)
		if err != nil || number < 1 {
			return malformed("numbers")
		}
		found, err := st.ListParked(ctx, number-1, 1, false)
		if err != nil {
			return err
		}
		if len(found) == 0 || found[0].Number != number || found[0].State() != state {
			return errChanged
		}
		orders = append(orders, store.Order{Number: number, Who: v.who, Why: why, Expect: state})
	}
	return v.start(ctx, &run{
		Noun: "message", Done: repairs[at].done, Note: "A relay goes on from here. What the broker refuses is parked again.", action: RepairOutbox, total: len(orders),
		change: func(ctx context.Context, i int) error { return repairs[at].do(st, ctx, orders[i]) },
	})
}
