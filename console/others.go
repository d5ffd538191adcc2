package console

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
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
	o, err := c.readersOf(ctx, forecasts)
	if err != nil || len(o.Readers) == 0 {
		return o, err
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
		reactions, err := repair.Reactions(ctx, c.roles, claims[i])
		if err != nil {
			return nil, err
		}
		state, _ := l.consumer(other.Name)
		for at, one := range reactions {
			what, sign := reaction(one, state.Forgotten.After(stored[at]))
			other.Counts = tally(other.Counts, what, sign)
		}
	}
	return o, nil
}

// readersOf divides the other consumers by whether the console knows their keys.
func (c *Console) readersOf(ctx context.Context, forecasts []store.Forecast) (*others, error) {
	readers, err := repair.FindReaders(ctx, c.roles)
	sure, unsure := readers.Of(forecasts, "")
	o := &others{Unsure: unsure}
	for _, name := range sure {
		if c.config.Keyers[name] == nil {
			o.Keyless = append(o.Keyless, name)
		} else {
			o.Readers = append(o.Readers, reader{Name: name})
		}
	}
	return o, err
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

// reaction words a reaction. forgotten means that the consumer has swept claims as old as the message.
func reaction(kind repair.Reaction, forgotten bool) (what, sign string) {
	switch {
	case kind == repair.ReaderUnknown:
		return "may run again: it finds no key in the stored message, as when it goes by offsets", "warn"
	case kind == repair.ReaderDone:
		return "will be ignored: already done", "done"
	case kind == repair.ReaderFailed:
		return "will not run: failed there too", "stay"
	case kind == repair.ReaderFailedLeased, kind == repair.ReaderUnfinished:
		return "failed, unfinished or expired there: its own policy decides", "ask"
	case forgotten:
		return "may run again: it has forgotten claims of that age", "warn"
	}
	return "will run: it has no claim", "go"
}
