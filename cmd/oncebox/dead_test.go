package main

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// loop publishes to a handler.
type loop message.HandlerFunc

func (l loop) Publish(ctx context.Context, page outbox.Page) []error {
	failed := make([]error, len(page.Messages))
	for i, one := range page.Messages {
		msg := message.NewMessageWithContext(ctx, one.ID, one.Payload)
		msg.Metadata = maps.Clone(message.Metadata(one.Headers))
		_, failed[i] = l(msg)
	}
	return failed
}

func TestDead_WhatIsRedrivenTakesEffectOnce(t *testing.T) {
	b := setup(t)
	billing, err := consumer.New(b.Store, consumer.Config{Name: "billing", Key: consumer.Metadata("order"), Retention: time.Hour})
	require.NoError(t, err)
	var mended atomic.Bool
	var effects atomic.Int64
	handle := billing.Middleware(func(*message.Message) ([]*message.Message, error) {
		if !mended.Load() {
			return nil, dedup.Permanent(errors.New("bug"))
		}
		effects.Add(1)
		return nil, nil
	})
	for _, order := range []string{"1", "2", "3"} {
		msg := message.NewMessage("m-"+order, []byte("{}"))
		msg.Metadata.Set("order", order)
		_, err := handle(msg)
		require.NoError(t, err, "it is a dead letter")
	}

	mended.Store(true)
	_, errOut := b.do(cli.StatusFailed, "dead", "redrive", "--consumer", "billing", "--to", "orders", "--why", "bug is fixed")
	require.Contains(t, errOut, "no relay is alive")
	relay, err := outbox.NewRelay(b.Store, loop(handle), outbox.RelayConfig{})
	require.NoError(t, err)
	running, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- relay.Run(running) }()
	defer func() { stop(); require.NoError(t, <-ended) }()
	require.Eventually(t, func() bool {
		state, err := b.State(t.Context())
		return err == nil && state.Relays == 1
	}, patience, time.Millisecond)

	out, _ := b.do(0, "dead", "redrive", "--consumer", "billing", "--to", "orders", "--dry-run")
	require.Contains(t, out, "3 would be redriven")
	out, _ = b.do(0, "dead", "redrive", "--consumer", "billing", "--to", "orders", "--why", "bug is fixed", "--who", "ada", "--rate", "1000")
	require.Contains(t, out, "3 redriven")
	require.Eventually(t, func() bool { return effects.Load() == 3 }, patience, time.Millisecond)
	out, _ = b.do(0, "dead", "list")
	require.Equal(t, "none\n", out)
	entries, err := b.Repaired(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, entries, 3)
	require.Equal(t, []string{"ada", "bug is fixed"}, []string{entries[0].Who, entries[0].Why})
}

func TestDead_AMessageIsShownOnlyWhenThatIsAskedFor(t *testing.T) {
	b := setup(t)
	letter := b.bury("secret-key")
	out, _ := b.do(0, "dead", "list", "--json")
	var listed []struct{ Letter, Consumer, Class, Topic, Reason string }
	require.NoError(t, json.Unmarshal([]byte(out), &listed))
	require.Len(t, listed, 1)
	require.Equal(t, []string{letter, "billing", "permanent", "orders"}, []string{listed[0].Letter, listed[0].Consumer, listed[0].Class, listed[0].Topic})
	require.Empty(t, listed[0].Reason)
	out, _ = b.do(0, "dead", "list", "--reasons")
	require.Contains(t, out, "no such account")
	for _, args := range [][]string{{"show", letter}, {"show", letter, "--json"}} {
		out, _ = b.do(0, append([]string{"dead"}, args...)...)
		require.Contains(t, out, "no such account")
		require.Contains(t, out, "order")
	}
	for _, form := range [][]string{nil, {"--json"}} {
		status, out, errOut := execute(t, "", append([]string{"dead", "show", letter, "--payload", "--schema", b.db.Schema}, form...)...)
		require.Zero(t, status, errOut)
		require.Contains(t, errOut, "including any personal or secret data")
		require.Contains(t, out, "secret-payload")
		require.Contains(t, out, "secret-header")
	}
}

// Who has come here from a line of the log wants to know what to type.
func TestDead_ALetterSaysWhatToDoByACommandThatWorks(t *testing.T) {
	b := setup(t)
	for class, works := range map[dedup.Class]string{
		dedup.ClassExhausted: "1 would be redriven", dedup.ClassInvalidKey: "1 would be redriven", dedup.ClassExpired: "1 would be redriven",
		dedup.ClassKeyReused: "1 would be dropped",
	} {
		letter := store.DeadLetter{Consumer: billing, Class: class, Reason: "bug", Topic: "orders", MessageID: string(class)}
		if class == dedup.ClassKeyReused {
			letter.ClaimID = b.finish("taken")
		}
		require.NoError(t, b.Quarantine(t.Context(), letter))
		out, _ := b.do(0, "dead", "show", idText(letter.ID()))
		_, next, found := strings.Cut(out, "oncebox ")
		require.True(t, found, out)
		command, _, found := strings.Cut(next, ` --why "`)
		require.True(t, found, out)
		out, _ = b.do(0, append(strings.Fields(command), "--dry-run")...)
		require.Contains(t, out, works, class)
	}
}

// Logs have the id of a claim.
func TestDead_AClaimLeadsToItsLetters(t *testing.T) {
	b := setup(t)
	b.bury("1")
	claim := claimOn(t, "1")
	require.NoError(t, b.Quarantine(t.Context(), store.DeadLetter{
		Consumer: billing, ClaimID: claim.ID, Class: dedup.ClassKeyReused, Reason: "another amount", Topic: "orders", MessageID: "another",
	}))
	out, errOut := b.do(0, "dead", "show", claim.ID.String())
	require.Regexp(t, `message id +another`, out)
	require.Contains(t, errOut, "for 1 more see `oncebox dead list --consumer billing --schema "+b.db.Schema+"`")
	_, errOut = b.do(cli.StatusFailed, "dead", "show", claimOn(t, "2").ID.String())
	require.Contains(t, errOut, "no such dead letter")
}

func TestDead_WhatCanNotBeRedrivenStaysWithTheReason(t *testing.T) {
	b := setup(t)
	letter := b.bury("1")
	twin := b.letterAgain(letter)
	b.do(0, "dead", "redrive", letter, "--anyway", "--why", "x")
	b.finish("1")
	for _, args := range [][]string{{"--dry-run"}, {"--anyway", "--why", "x"}} {
		out, errOut := b.do(cli.StatusFound, append([]string{"dead", "redrive", twin}, args...)...)
		require.Contains(t, out, "another message of this intent was handled")
		require.Contains(t, errOut, "1 letter is refused")
	}
	out, _ := b.do(0, "dead", "redrive", twin, letter, "--as-new", "--anyway", "--why", "x")
	require.Contains(t, out, "1 redriven; 1 is gone")
}

// letterAgain stores the message of a letter under another id.
func (b *bed) letterAgain(id string) string {
	b.t.Helper()
	of, err := dedup.ParseClaimID(id)
	require.NoError(b.t, err)
	letter, err := b.FindLetter(b.t.Context(), of)
	require.NoError(b.t, err)
	letter.MessageID, letter.Consumer = "again", billing
	require.NoError(b.t, b.Quarantine(b.t.Context(), letter.DeadLetter))
	return idText(letter.DeadLetter.ID())
}

func TestDead_DroppedLettersAreGone(t *testing.T) {
	b := setup(t)
	first, second := b.bury("1"), b.bury("2")
	out, _ := b.do(0, "dead", "drop", first, "--dry-run")
	require.Contains(t, out, "1 would be dropped")
	out, _ = b.do(0, "dead", "drop", first, "--why", "was a test")
	require.Contains(t, out, "1 dropped")
	out, _ = b.do(0, "dead", "list")
	require.Contains(t, out, second)
	require.NotContains(t, out, first)
}

func TestDead_WrongUseIsExplained(t *testing.T) {
	b := setup(t)
	letter := b.bury("1")
	for says, args := range map[string][]string{
		"name letters, or select":     {"redrive", "--dry-run"},
		"or select them":              {"drop", letter, "--consumer", "billing", "--dry-run"},
		"not the id of a dead letter": {"show", "secret-key"},
		"--rate":                      {"redrive", letter, "--rate", "0", "--dry-run"},
		"--limit":                     {"list", "--limit", "0"},
		"--why":                       {"drop", letter},
	} {
		_, errOut := b.do(cli.StatusWrongUse, append([]string{"dead"}, args...)...)
		require.Contains(t, errOut, says, strings.Join(args, " "))
	}
}

func TestDead_AnIntentWithSeveralLettersRunsAsNewOnce(t *testing.T) {
	b := setup(t)
	claim := b.finish("1")
	for _, id := range []string{"first", "second"} {
		require.NoError(t, b.Quarantine(t.Context(), store.DeadLetter{Consumer: billing, ClaimID: claim, Class: dedup.ClassExpired, Topic: "orders", MessageID: id}))
	}
	out, _ := b.do(3, "dead", "redrive", "--consumer", "billing", "--as-new", "--anyway", "--why", "has no effect")
	require.Contains(t, out, "1 redriven")
	require.Contains(t, out, "another of its letters is sent as new")
}
