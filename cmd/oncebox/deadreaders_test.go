package main

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/repair"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// reads reports a consumer as its processes do.
func (b *bed) reads(consumer, topics string) {
	b.t.Helper()
	require.NoError(b.t, b.ReportConsumer(b.t.Context(), store.Report{
		Process: [16]byte{1}, Consumer: store.Consumer{Name: consumer, Retention: time.Hour}, Clock: time.Now(),
		Settings: store.Settings{Path: "transactional", Front: "messages", Topics: topics},
	}))
}

// handled claims the intent of a key for a consumer.
func (b *bed) handled(consumer string, key dedup.Key) {
	b.t.Helper()
	id, err := dedup.NewClaimID(consumer, key)
	require.NoError(b.t, err)
	unit, _, err := b.Begin(b.t.Context(), store.Claim{ID: id, Consumer: store.Consumer{Name: consumer, Retention: time.Hour}, At: key.At})
	require.NoError(b.t, err)
	require.NoError(b.t, unit.Commit(b.t.Context()))
}

func TestRedrive_SaysWhatOthersOfTheTopicWillDo(t *testing.T) {
	b := setup(t)
	b.reads("billing", "orders")
	b.reads("shipping", "orders\nreturns")
	b.reads("mails", "orders")
	b.reads("refunds", "returns")
	var letters []string
	for _, order := range []string{"1", "2"} {
		letters = append(letters, b.exhaust(order, noGrant))
	}
	b.handled("shipping", dedup.Key{Scope: dedup.Global, ID: "1"})

	type view struct {
		Others repair.OthersView `json:"others_of_topic"`
	}
	want := repair.OthersView{
		Readers: []repair.ReaderView{{Topic: "orders", Consumer: "mails", New: 2}, {Topic: "orders", Consumer: "shipping", Done: 1, New: 1}},
		Silent:  []string{}, Alone: []string{},
	}
	for _, args := range [][]string{
		{"resend", "--dry-run"}, append([]string{"dead", "redrive", "--dry-run"}, letters...), {"resend", "--anyway", "--why", "grant is there"},
	} {
		out, _ := b.do(0, append(args, "--json")...)
		var got view
		require.NoError(t, json.Unmarshal([]byte(out), &got))
		require.Equal(t, want, got.Others, "%s", args[0])
	}
}

func TestRedrive_SaysWhatCanNotBeKnown(t *testing.T) {
	b := setup(t)
	first := b.exhaust("1", noGrant)
	out, _ := b.do(0, "dead", "redrive", first, "--dry-run")
	require.Contains(t, out, "No other consumer of topic orders has reported to this database; whether one elsewhere gets them again can't be known.")

	b.reads("older", "") // of a release that did not tell
	b.reads("shipping", "orders")
	composite, err := dedup.NewClaimID(billing.Name, dedup.Key{Scope: "tenant", ID: "made by a program"})
	require.NoError(t, err)
	letter := store.DeadLetter{Consumer: billing, ClaimID: composite, Class: dedup.ClassExhausted, Reason: noGrant, Topic: "orders", MessageID: "m"}
	require.NoError(t, b.Quarantine(t.Context(), letter))
	out, _ = b.do(0, "dead", "redrive", idText(letter.ID()), "--dry-run")
	require.Regexp(t, `shipping +orders +0 +0 +1\n`, out)
	require.Contains(t, out, "not known which topics they read: older")
}
