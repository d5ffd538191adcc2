package repair

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// A letter that is published again reaches every consumer of its topic. Those of another topic go by their own claims.

// Readers knows which topics the consumers of a store have reported.
type Readers struct{ reports []store.Reported }

// FindReaders reads the reports. The store needs the role Watched.
func FindReaders(ctx context.Context, st *roles.Store) (Readers, error) {
	reports, err := triage.ReportsOf(ctx, st, "", store.ReportsDistinct)
	return Readers{reports}, err
}

// Of returns the other consumers that get letters of one consumer, if these are sent to a topic, or with "" to their own.
// unsure are those that may: they have reported a pattern, or no topics. Both are sorted.
func (r Readers) Of(letters []store.Forecast, to string) (sure, unsure []string) {
	own, topics := "", make(map[string]bool)
	for _, one := range letters {
		own = one.Letter.Consumer.Name
		if (store.RedriveOrder{Topic: to}).ToOwnTopic(one.Letter) {
			topics[one.Topic], topics[one.Letter.Topic] = true, true // the subject, and what its consumer subscribes to
		} else {
			topics[to] = true
		}
	}
	isSure := make(map[string]bool)
	for _, one := range r.reports {
		name, reported := one.Consumer.Name, one.Settings.Topics
		switch {
		case one.Consumer.Shadow, one.Settings.Front != "messages", name == own, isSure[name]:
		case reported != "" && slices.ContainsFunc(strings.Split(reported, "\n"), func(topic string) bool { return topics[topic] }):
			isSure[name] = true
		case reported == "", strings.ContainsAny(reported, "*>#"):
			isSure[name] = false
		}
	}
	for _, name := range slices.Sorted(maps.Keys(isSure)) {
		if isSure[name] {
			sure = append(sure, name)
		} else {
			unsure = append(unsure, name)
		}
	}
	return sure, unsure
}

// Reaction is what another consumer knows of a message that it gets again.
type Reaction int

// The reactions.
const (
	// ReaderUnknown: its claim can't be found out.
	ReaderUnknown Reaction = iota
	// ReaderDone: it has handled the message, and acks.
	ReaderDone
	// ReaderFailed: it has dead-lettered the message too, and acks.
	ReaderFailed
	// ReaderFailedLeased: likewise, unless it is configured to retry failures.
	ReaderFailedLeased
	// ReaderUnfinished: its record is unfinished or expired, so its policy decides.
	ReaderUnfinished
	// ReaderRuns: it has no claim, and runs the handler.
	ReaderRuns
)

// Reactions returns one reaction for each of up to 1000 claims. A zero claim stands for a message whose key is not known.
func Reactions(ctx context.Context, st *roles.Store, claims []dedup.ClaimID) ([]Reaction, error) {
	standings, err := st.Forecasting.Standings(ctx, claims)
	reactions := make([]Reaction, len(claims))
	if err != nil {
		return reactions, err
	}
	for i, known := range standings {
		if !claims[i].IsZero() {
			reactions[i] = reactionTo(known)
		}
	}
	return reactions, nil
}

func reactionTo(known store.Standing) Reaction {
	var verdict dedup.Verdict
	if known.Record != nil {
		verdict = dedup.Decide(known.Record.Record, known.Record.Record.Fingerprint, known.Record.Now)
	}
	switch {
	case known.Claim != nil && !known.Claim.Failed, verdict == dedup.Replay:
		return ReaderDone
	case known.Claim != nil:
		return ReaderFailed
	case verdict == dedup.FailedBefore:
		return ReaderFailedLeased
	case known.Record != nil:
		return ReaderUnfinished
	}
	return ReaderRuns
}

// TopicReader is a consumer of a topic.
type TopicReader struct{ Topic, Consumer string }

// ReaderCounts adds up what other consumers do with the letters of a run.
type ReaderCounts struct {
	// Reactions counts letters for each reader.
	Reactions map[TopicReader]map[Reaction]int
	// Unsure has the consumers that may get letters too, and Alone the topics of which no other consumer is known.
	Unsure, Alone map[string]bool

	store   *roles.Store
	readers Readers
	keyOf   func(store.StoredLetter) (dedup.Key, bool)
}

// prepareReaders begins the counts before the first redrive, if the caller wants them.
func (r *LetterRun) prepareReaders(ctx context.Context) error {
	if r.KeyOf == nil || r.Result.Readers != nil {
		return nil
	}
	readers, err := FindReaders(ctx, r.store)
	r.Result.Readers = &ReaderCounts{
		Reactions: make(map[TopicReader]map[Reaction]int), Unsure: make(map[string]bool), Alone: make(map[string]bool),
		store: r.store, readers: readers, keyOf: r.KeyOf,
	}
	return err
}

// add counts a letter that is sent already, so that an error only makes a reaction unknown.
func (c *ReaderCounts) add(ctx context.Context, one store.Forecast, to string) {
	topic := cmp.Or(to, one.Letter.Topic)
	sure, unsure := c.readers.Of([]store.Forecast{one}, to)
	for _, name := range unsure {
		c.Unsure[name] = true
	}
	if len(sure) == 0 {
		c.Alone[topic] = true
		return
	}
	claims := make([]dedup.ClaimID, len(sure))
	if key, ok := c.keyOf(one.Letter); ok {
		for i, name := range sure {
			claims[i], _ = dedup.NewClaimID(name, key)
		}
	}
	reactions, _ := Reactions(ctx, c.store, claims)
	for i, name := range sure {
		reader := TopicReader{topic, name}
		if c.Reactions[reader] == nil {
			c.Reactions[reader] = make(map[Reaction]int)
		}
		c.Reactions[reader][reactions[i]]++
	}
}
