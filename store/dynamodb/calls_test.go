package dynamodb_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// broker keeps the payloads of each key. before, if it is set, can refuse a message.
type broker struct {
	before func(store.Outgoing) error

	mu   sync.Mutex
	keys map[string][]string
}

func newBroker() *broker { return &broker{keys: make(map[string][]string)} }

func (s *broker) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 1, func(one store.Outgoing) error {
		if s.before != nil {
			if err := s.before(one); err != nil {
				return err
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keys[one.Key] = append(s.keys[one.Key], string(one.Payload))
		return nil
	})
}

func (s *broker) of(key string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.keys[key])
}

var quiet = slog.New(slog.DiscardHandler)

// call handles one order, as a function on Lambda does.
func (b *bed) call(to *broker, events ...store.Message) {
	b.callWith(outbox.RelayConfig{ShutdownGrace: patience}, to, func() {
		unit, ctx := b.begin(rand.Text())
		require.NoError(b.t, b.Append(ctx, events...))
		require.NoError(b.t, unit.Commit(b.t.Context()))
	})
}

func (b *bed) callWith(config outbox.RelayConfig, to *broker, work func()) {
	config.PollMax, config.Logger = time.Minute, quiet
	relay, err := outbox.NewRelay(b.Store, to, config)
	require.NoError(b.t, err)
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Hour)
	defer cancel()
	require.NoError(b.t, relay.RunAround(ctx, func(context.Context) error { work(); return nil }))
}

// unannounce makes messages and records look as v0.3.0 stores them.
func (b *bed) unannounce() {
	table := aws.String(b.Table())
	all, err := b.scan(b.t.Context(), table)
	require.NoError(b.t, err)
	for _, one := range slices.DeleteFunc(all, func(one item) bool { return one["l2"] == nil }) {
		_, err := b.client.DeleteItem(b.t.Context(), &sdk.DeleteItemInput{TableName: table, Key: item{"pk": one["pk"], "sk": one["sk"]}})
		require.NoError(b.t, err)
		delete(one, "l2")
		delete(one, "e2")
		one["rev"] = &types.AttributeValueMemberN{Value: "7"}
		_, err = b.client.PutItem(b.t.Context(), &sdk.PutItemInput{TableName: table, Item: one})
		require.NoError(b.t, err)
	}
}

func TestRunAround_TakesAtMostTwelveRequestsForAnOrderAndItsEvent(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	b.call(to, note("a", "0"))
	b.another().sendCopies(50, reminder)
	for i, pause := range []time.Duration{0, 0, 2 * time.Minute, 0} {
		b.Advance(pause)
		requests, read := b.cost(func() { b.call(to, note("a", "")) })
		require.LessOrEqual(t, requests, 12)
		require.Less(t, read, 10)
		require.Len(t, to.of("a"), i+2)
	}
}

func TestRunAround_PublishesWhatOthersHaveLeft(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	other := b.another()
	b.call(to)
	other.send(note("a", "announced"), store.Message{Topic: "notes", Key: "b", Delay: 40 * time.Second}, store.Message{Topic: "notes", Key: "c", Delay: time.Hour})
	b.call(to)
	require.Len(t, to.of("a"), 1)
	b.Advance(45 * time.Second)
	b.call(to)
	require.Len(t, to.of("b"), 1)
	require.Empty(t, to.of("c"))

	other.send(note("a", "unannounced"))
	other.unannounce()
	b.Advance(2 * time.Hour)
	for range store.Buckets {
		b.call(to)
	}
	require.Len(t, to.of("a"), 2, "each bucket has its turn")
	require.Len(t, to.of("c"), 1)

	other.send(note("a", "unannounced"))
	other.unannounce()
	b.callWith(outbox.RelayConfig{ShutdownGrace: patience}, to, func() {})
	require.Len(t, to.of("a"), 3, "a call without work asks every bucket")
}

func TestRunAround_KeepsAKeyBehindWhatAnotherCallHasParked(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	b.call(to, note("a", "1"))
	b.call(to, note("a", "2"))
	b.another().call(&broker{before: func(store.Outgoing) error { return dedup.Permanent(errors.New("refused")) }}, note("a", "3"))
	b.call(to, note("a", "4"))
	require.Equal(t, []string{"1", "2"}, to.of("a"))
	dead, err := b.ListParked(t.Context(), 0, 1, true)
	require.NoError(t, err)
	require.NoError(t, b.RetryParked(t.Context(), store.Order{Number: dead[0].Number, Who: "ops", Why: "test"}))
	b.Advance(2 * time.Second)
	b.call(to)
	require.Equal(t, []string{"1", "2", "3", "4"}, to.of("a"))
}

func TestRunAround_LeavesTheBucketsOfAKilledInstanceUntilItsLeaseIsOver(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	b.call(to, note("a", "1"))
	b.call(to, note("a", "2"))
	b.another().relay()
	b.callWith(outbox.RelayConfig{ShutdownGrace: 500 * time.Millisecond}, to, func() { b.send(note("a", "3")) })
	require.Len(t, to.of("a"), 2)
	state, err := b.State(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, state.Relays, "a call that waits holds no lease")
	b.Advance(2 * time.Hour)
	b.call(to, note("a", "4"))
	require.Equal(t, []string{"1", "2", "3", "4"}, to.of("a"))
}

func TestRunAround_RenewsItsLeaseForASlowBroker(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	to.before = func(store.Outgoing) error {
		before := b.wire.Counts()["PutItem"]
		require.Eventually(t, func() bool { return b.wire.Counts()["PutItem"] > before }, patience, 10*time.Millisecond)
		return nil
	}
	b.callWith(outbox.RelayConfig{LeaseFor: 9 * time.Second, ShutdownGrace: patience}, to, func() { b.send(note("a", "1")) })
	require.Equal(t, []string{"1"}, to.of("a"))
}

func TestRunAround_CallsAndRelaysPublishEachMessageOnceAndInOrder(t *testing.T) {
	t.Parallel()
	b, to := open(t, dynamodb.Config{}), newBroker()
	const instances, calls, keys = 3, 8, 2
	var turn sync.Mutex // makes the order of the commits known
	sent := make(map[string][]string)
	var all sync.WaitGroup
	for i := range instances {
		instance := b.another()
		instance.wire.Inject(first(1, "TransactWriteItems", dynamotest.Lost))
		all.Go(func() {
			for call := range calls {
				instance.callWith(outbox.RelayConfig{ShutdownGrace: patience, PageMessages: 1 + i}, to, func() {
					turn.Lock()
					defer turn.Unlock()
					key, payload := fmt.Sprint(call%keys), rand.Text()
					instance.send(note(key, payload))
					sent[key] = append(sent[key], payload)
				})
			}
		})
	}
	// Meanwhile relays come and go: one that asks every bucket, and one that does not.
	for i, st := range []store.Outbox{struct{ store.Outbox }{b.another().Store}, b.Store} {
		until := func(count int) {
			require.Eventually(t, func() bool { return len(to.of("0"))+len(to.of("1")) >= count }, patience, time.Millisecond)
		}
		until(4 + 8*i)
		relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{PollMax: 50 * time.Millisecond, LeaseFor: patience, ShutdownGrace: patience, Logger: quiet})
		require.NoError(t, err)
		require.NoError(t, metered.RunAround(t.Context(), relay, metered.Lasting, func(context.Context) error { until(9 + 8*i); return nil }))
	}
	all.Wait()
	b.call(to)
	require.Equal(t, sent, to.keys)
}

// glance reports whether a relay's poll finds a message.
func (b *bed) glance() bool {
	opening, err := b.Metered().Glance(b.t.Context(), metered.All)
	require.NoError(b.t, err)
	return opening.High > 0
}

func TestRelay_TakesOneRequestForAnIdlePollOrARenewal(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	b.send(reminder)
	b.relay()
	idle := func() {
		require.False(t, b.glance())
		lease, err := b.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Hour, Unparked: []int{3}})
		require.NoError(t, err)
		require.Len(t, lease.Buckets, store.Buckets)
		require.Equal(t, []int{3}, lease.Unparked)
	}
	idle()
	requests, _ := b.cost(idle)
	require.Equal(t, 2, requests)

	other := b.another()
	other.Advance(2 * time.Hour)
	_, err := other.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{2}, For: time.Hour})
	require.NoError(t, err)
	lease, err := b.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Hour})
	require.NoError(t, err)
	require.Empty(t, lease.Buckets, "a renewal notices a takeover")
}

func TestRelay_FindsTheMessagesOfOtherProcesses(t *testing.T) {
	t.Parallel()
	unannounced := func(other *bed) {
		other.send(note("a", ""))
		other.unannounce()
	}
	for name, scene := range map[string]func(b, other *bed){
		"announced":                     func(_, other *bed) { other.send(note("a", "")) },
		"unannounced, after a minute":   func(b, other *bed) { unannounced(other); b.Advance(66 * time.Second) },
		"unannounced, after a takeover": func(b, other *bed) { unannounced(other); b.relay() },
		"of a busy process": func(b, other *bed) {
			other.sendCopies(101, store.Message{Topic: "notes", Delay: 3 * time.Minute})
			require.False(b.t, b.glance())
			other.send(note("a", ""))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t, dynamodb.Config{})
			require.False(t, b.glance())
			scene(b, b.another())
			require.True(t, b.glance())
		})
	}
}
