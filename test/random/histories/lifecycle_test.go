package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestModel_NoticesEachBrokenPromise(t *testing.T) {
	t.Parallel()
	entries := func(text string) (all []entry) {
		for word := range strings.FieldsSeq(text) {
			id, by, _ := strings.Cut(word, "@")
			all = append(all, entry{by, id})
		}
		return all
	}
	setup := func() *model {
		return &model{
			stream:  []*sent{{intent: &intent{id: "m1", number: 1}}, {intent: &intent{id: "m2", number: 2}}},
			readers: []*reader{{name: "old", voice: "old"}, {name: "new", voice: "old", from: 1}},
		}
	}
	const effects, events = "m1@old m2@new m2@old", "m1@old m2@new"
	m := setup()
	require.NoError(t, m.look(books{effects: entries(effects), events: entries(events)}, m.readers))
	for fact, c := range map[string]struct {
		effects, events string
		want            verdict
	}{
		"a message is skipped":       {"m1@old m2@new", events, vanished},
		"a message runs twice":       {effects + " m2@new", events, doubled},
		"a message passes another":   {"m2@old m1@old m2@new", events, reordered},
		"the start point is ignored": {"m1@new " + effects, events, forbidden},
		"both consumers publish":     {effects, events + " m2@old", doubled},
		"neither consumer publishes": {effects, "m1@old", vanished},
	} {
		var found *fault
		require.ErrorAs(t, m.look(books{effects: entries(c.effects), events: entries(c.events)}, m.readers), &found, fact)
		require.Equal(t, c.want, found.verdict, fact)
	}

	m, busy := setup(), new(replica)
	m.readers[0].pause.Store(&pause{noticed: time.Now(), sent: 1, busy: []*replica{busy}})
	m.noteRun(busy, m.readers[0], m.stream[1].intent)
	require.ErrorContains(t, m.look(books{}, nil), "in a pause")
}
