package console

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

var parkedWords = map[repair.ParkedVerb]verbWords{
	repair.RetryParked: {"Retry", "retried", "Fix the cause of the error first. What waits behind a message follows it in order; one that was skipped arrives out of order."},
	repair.SkipParked:  {"Skip", "skipped", "What waits behind is published, so receivers see a hole. A skipped message stays here, and can be retried later."},
	repair.DropParked:  {"Drop", "dropped", "A dropped message is deleted, and never published. What waits behind it goes on."},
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
	failed, err := v.roles.Operator.ListParked(ctx, after, pageSize, true)
	if err != nil {
		return err
	}
	parked, err := v.roles.Operator.ListParked(ctx, after, pageSize+1, false)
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
	for _, choice := range repair.ForParked(alike...) {
		verb := choice.Action.(repair.ChangeParked).Verb
		b.Offers = append(b.Offers, v.offer(offer{
			Action: RepairOutbox, Label: parkedWords[verb].label + " " + plural(len(alike), "message"), Then: parkedWords[verb].then, Grave: verb == repair.DropParked,
			Fields:   map[string]string{"verb": string(verb), "numbers": strings.Join(numbers, " "), "state": string(state)},
			Commands: []string{v.order(choice.Action)},
		}))
	}
	return b
}

func (v *visit) repairOutbox(ctx context.Context) error {
	f := &v.form
	numbers := f.several("numbers")
	action := repair.ChangeParked{Order: v.ordered(), Verb: repair.ParkedVerb(f.Get("verb")), Expect: store.ParkedState(f.Get("state"))}
	words, ok := parkedWords[action.Verb]
	f.check("verb", ok)
	for _, text := range numbers {
		number, err := strconv.ParseInt(text, 10, 64)
		f.check("numbers", err == nil && number > 0)
		action.Numbers = append(action.Numbers, number)
	}
	if f.err != nil {
		return f.err
	}
	plan, err := action.Plan(ctx, v.roles)
	if err != nil {
		return err
	}
	if len(plan.Refused) > 0 || action.Expect == "" {
		return errChanged
	}
	return v.start(ctx, &run{
		Noun: "message", Done: words.done, Note: "A relay goes on from here. What the broker refuses is parked again.", action: RepairOutbox, total: len(numbers),
		change: func(ctx context.Context, i int) error { return action.Step(ctx, v.roles, action.Numbers[i]) },
	})
}
