package console

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// others is what the other consumers of a topic will do with letters that are sent to it again.
type others struct {
	Readers []reader
	// Unchecked counts the letters that the forecast does not cover.
	Unchecked int
	// Keyless lists consumers of the topic that have no entry in Keyers. Unsure lists those that may read it.
	Keyless, Unsure []string
	// Command tells more about those that are Keyless.
	Command string
}

type reader struct {
	Name   string
	Counts []count
}

// others forecasts the other consumers' reactions. It loads up to maxAsked letters, for a tenth of Timeout.
func (c *Console) others(ctx context.Context, l look, forecasts []store.Forecast) (*others, error) {
	o := c.readersOf(l, forecasts)
	if len(o.Readers) == 0 {
		return o, nil
	}
	var stored []time.Time
	claims, began := make([][]dedup.ClaimID, len(o.Readers)), time.Now()
	for _, one := range forecasts[:min(len(forecasts), maxAsked)] {
		letter, err := c.store.FindLetter(ctx, one.Letter.ID)
		if errors.Is(err, store.ErrNoLetter) || letter.Unreadable != nil { // it counts as unchecked
			continue
		} else if err != nil {
			return nil, err
		}
		for i, other := range o.Readers {
			claims[i] = append(claims[i], c.claimOf(other.Name, letter))
		}
		if stored = append(stored, letter.FirstAt); time.Since(began) > c.config.Timeout/10 {
			break
		}
	}
	o.Unchecked = len(forecasts) - len(stored)
	for i := range o.Readers {
		other := &o.Readers[i]
		standings, err := c.store.Standings(ctx, claims[i])
		if err != nil {
			return nil, err
		}
		state, _ := l.consumer(other.Name)
		for at, standing := range standings {
			what, sign := reaction(claims[i][at], standing, state.Forgotten.After(stored[at]))
			other.Counts = tally(other.Counts, what, sign)
		}
	}
	return o, nil
}

// readersOf finds the other consumers from the topics that they have reported.
func (c *Console) readersOf(l look, forecasts []store.Forecast) *others {
	topics, reads := make(map[string]bool), make(map[string]bool)
	for _, one := range forecasts {
		topics[one.Topic], topics[one.Letter.Topic] = true, true
	}
	for _, one := range l.reports {
		switch name, told := one.Consumer.Name, one.Settings.Topics; {
		case one.Consumer.Shadow, one.Settings.Front != "messages", name == forecasts[0].Letter.Consumer.Name, reads[name]:
		case told != "" && slices.ContainsFunc(strings.Split(told, "\n"), func(topic string) bool { return topics[topic] }):
			reads[name] = true
		case told == "", strings.ContainsAny(told, "*>#"): // a pattern
			reads[name] = false
		}
	}
	var o others
	for _, name := range slices.Sorted(maps.Keys(reads)) {
		switch {
		case !reads[name]:
			o.Unsure = append(o.Unsure, name)
		case c.config.Keyers[name] == nil:
			o.Keyless = append(o.Keyless, name)
		default:
			o.Readers = append(o.Readers, reader{Name: name})
		}
	}
	return &o
}

// claimOf returns a consumer's claim ID for a redriven letter, or zero if the message yields no key.
func (c *Console) claimOf(name string, letter store.StoredLetter) (claim dedup.ClaimID) {
	defer func() { _ = recover() }() // a Keyer may panic on a message that it was not written for
	sent, err := store.RedriveOrder{}.Message(letter, 0)
	if err != nil {
		return claim
	}
	msg := message.NewMessage(sent.ID, sent.Payload)
	maps.Copy(msg.Metadata, sent.Headers)
	if key, err := c.config.Keyers[name].Key(msg); err == nil {
		claim, _ = dedup.NewClaimID(name, key) // zero if the key is not valid
	}
	return claim
}

// reaction describes what a consumer will do with a message, given the state of its own claim.
func reaction(claim dedup.ClaimID, known store.Standing, forgotten bool) (what, sign string) {
	var verdict dedup.Verdict
	if held := known.Record; held != nil {
		verdict = dedup.Decide(held.Record, held.Record.Fingerprint, held.Now)
	}
	switch {
	case claim.IsZero():
		return "may run again: it finds no key in the stored message, as when it goes by offsets", "warn"
	case known.Claim != nil && !known.Claim.Failed, verdict == dedup.Replay:
		return "will be ignored: already done", "done"
	case known.Claim != nil:
		return "will not run: failed there too", "stay"
	case known.Record != nil:
		return "failed, unfinished or expired there: its own policy decides", "ask"
	case forgotten:
		return "may run again: it has forgotten claims of that age", "warn"
	}
	return "will run: it has no claim", "go"
}
