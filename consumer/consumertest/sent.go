package consumertest

import (
	"cmp"
	"context"
	"slices"
	"testing"

	"github.com/oncebox/oncebox/store"
)

// page is more than the messages of a test take.
var page = store.Limit{Messages: 1000, Bytes: 1 << 20}

// sentSince is the part of an outbox that a test has filled.
type sentSince struct {
	t       testing.TB
	store   store.Outbox
	since   string           // where it begins
	earlier []store.Outgoing // an outbox that is a queue also shows what was there already
}

// watch returns the part of an outbox that begins now.
func watch(t testing.TB, st store.Outbox) *sentSince {
	t.Helper()
	opening, err := st.Open(context.Background(), nil)
	must(t, err)
	s := &sentSince{t: t, store: st, since: opening.Cur}
	s.earlier, err = s.window(context.Background())
	must(t, err)
	return s
}

// must ends the test at an error that is not the handler's.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("consumertest: %v", err)
	}
}

// messages returns those that were committed, in order.
func (s *sentSince) messages() (messages []store.Message) {
	s.t.Helper()
	found, err := s.window(context.Background())
	must(s.t, err)
	for _, one := range found {
		if !slices.ContainsFunc(s.earlier, func(other store.Outgoing) bool { return other.Number == one.Number && other.ID == one.ID }) {
			messages = append(messages, one.Message)
		}
	}
	return messages
}

// window reads the outbox as a relay does: everything committed between two snapshots.
func (s *sentSince) window(ctx context.Context) ([]store.Outgoing, error) {
	opening, err := s.store.Open(ctx, []string{s.since})
	if err != nil || opening.Cur == s.since {
		return nil, err
	}
	var found []store.Outgoing
	for bucket := range store.Buckets {
		window := store.Cursor{
			Bucket: bucket, Prev: s.since, Cur: opening.Cur, Last: opening.Starts[s.since], High: opening.High, Incarnation: opening.Incarnation,
		}
		for window.Last < window.High {
			pages, err := s.store.Read(ctx, []store.Cursor{window}, page)
			if err != nil {
				return nil, err
			}
			found = append(found, pages[0].Messages...)
			window.Last = pages[0].Through
		}
	}
	slices.SortFunc(found, func(a, b store.Outgoing) int { return cmp.Compare(a.Number, b.Number) })
	return found, nil
}
