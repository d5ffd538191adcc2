package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

const noGrant = "commit: write what waits for it: ERROR: permission denied for sequence outbox_id (SQLSTATE 42501)"

// exhaust gives up the message of an order as consumers do after too many failures, and returns its letter's id.
func (b *bed) exhaust(order, reason string) string {
	b.t.Helper()
	claim := claimOn(b.t, order)
	letter := store.DeadLetter{
		Consumer: billing, ClaimID: claim.ID, Reason: reason, Topic: "orders", MessageID: "m-" + order,
		Metadata: map[string]string{"order": order}, Payload: []byte("secret-payload"),
	}
	settled, err := b.Fail(b.t.Context(), store.Failure{Claim: claim, Class: dedup.ClassTransient, MaxAttempts: 1, Letter: letter})
	require.NoError(b.t, err)
	require.True(b.t, settled.Buried)
	return idText(letter.ID())
}

// giveUp leaves a message as relays do that have given it up.
func (b *bed) giveUp(number int, key any, released bool, reason string) {
	b.t.Helper()
	_, err := b.db.Pool.Exec(b.t.Context(), `
INSERT INTO `+b.db.Schema+`.outbox_parked
  (id, at, next_at, dead_at, attempts, bucket, released, message_id, topic, ordering_key, last_error, headers, payload)
VALUES ($1, now(), now(), now(), 10, 3, $2, 'm', 'invoices', $3, $4, jsonb_build_object('order', $5::text), 'secret-payload')`,
		number, released, key, reason, fmt.Sprint("sent-", number))
	require.NoError(b.t, err)
}

type resentView struct {
	Done, Gone, Skipped, Others int
	Groups                      []struct {
		Consumer, Topic, Cause string
		Messages               int
	}
}

func (b *bed) resend(args ...string) (view resentView) {
	b.t.Helper()
	out, _ := b.do(0, append([]string{"resend", "--json", "--rate", "10000"}, args...)...)
	require.NoError(b.t, json.Unmarshal([]byte(out), &view))
	return view
}

const streamFull = "nats: API error: code=503 err_code=10077 description=maximum messages exceeded"

func TestResend_WhatAnOutageHasBuriedTakesEffectOnceWhoeverAsks(t *testing.T) {
	b := setup(t)
	const letters, parked = 520, 60 // more than a page of each
	for i := range 20 {
		b.exhaust(fmt.Sprint("buried-", i), noGrant)
	}
	_, err := b.db.Pool.Exec(t.Context(), `
INSERT INTO `+b.db.Schema+`.dead_letter (id, claim_id, attempts, consumer, class, reason, topic, message_id, metadata, payload)
SELECT gen_random_uuid(), gen_random_uuid(), attempts, consumer, class, reason, topic, 'copy-' || n, jsonb_build_object('order', 'copy-' || n), payload
FROM (SELECT * FROM `+b.db.Schema+`.dead_letter LIMIT 1) AS one, generate_series(21, $1) AS n`, letters)
	require.NoError(t, err)
	for i := range parked {
		b.giveUp(i+1, nil, false, streamFull)
	}
	b.exhaust("wrong", "no such account")
	b.giveUp(parked+1, nil, false, "MESSAGE_TOO_LARGE: The request included a message larger than the max")
	b.bury("refused")

	out, errOut := b.do(0, "resend", "--dry-run")
	require.Contains(t, out, "580 would be sent again")
	require.Regexp(t, `billing +orders +grant was missing +520\n`, out)
	require.Regexp(t, `\(relay\) +invoices +stream was full +60\n`, out)
	require.Contains(t, errOut, "2 more failed")
	require.Equal(t, parked, b.resend("--dry-run", "--topic", "invoices").Done)
	_, errOut = b.do(cli.StatusFailed, "resend", "--why", "grant is there")
	require.Contains(t, errOut, "no relay is alive")

	var mu sync.Mutex
	effects := make(map[string]int)
	handler, err := consumer.New(b.Store, consumer.Config{Name: billing.Name, Key: consumer.Metadata("order"), Retention: billing.Retention})
	require.NoError(t, err)
	relay, err := outbox.NewRelay(b.Store, loop(handler.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		mu.Lock()
		defer mu.Unlock()
		effects[msg.Metadata.Get("order")]++
		return nil, nil
	})), outbox.RelayConfig{})
	require.NoError(t, err)
	running, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- relay.Run(running) }()
	defer func() { stop(); require.NoError(t, <-ended) }()

	var asking sync.WaitGroup
	for range 2 {
		asking.Go(func() {
			status, _, errOut := execute(t, "", "resend", "--anyway", "--rate", "10000", "--why", "grant is there", "--schema", b.db.Schema)
			assert.Contains(t, []int{0, cli.StatusFound}, status, errOut) // one may find another at work on a letter
		})
	}
	asking.Wait()
	require.Eventually(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(effects) == letters+parked
	}, patience, 5*time.Millisecond)
	again := b.resend("--anyway", "--why", "once more")
	require.Equal(t, []int{0, 0, 2}, []int{again.Done, again.Gone, again.Others})
	for order, times := range effects {
		require.Equal(t, 1, times, order)
	}
}

func TestResend_AnIntentThatHasTakenEffectIsNotSentAgain(t *testing.T) {
	b := setup(t)
	letter := b.exhaust("paid", noGrant)
	b.letterAgain(letter)
	b.do(0, "dead", "redrive", letter, "--anyway", "--why", "grant is there")
	b.finish("paid")
	for _, args := range [][]string{{"--dry-run"}, {"--anyway", "--why", "x"}} {
		out, _ := b.do(cli.StatusFound, append([]string{"resend"}, args...)...)
		require.Contains(t, out, "another message of this intent was handled")
		require.Contains(t, out, "0 ")
	}
}

func TestResend_WhatWasSkippedStaysUnlessThatIsAskedFor(t *testing.T) {
	b := setup(t)
	b.giveUp(1, "secret-customer", true, streamFull) // by a relay that lets keys go on
	b.giveUp(2, "secret-customer", false, streamFull)
	b.giveUp(3, nil, false, streamFull)
	b.do(0, "outbox", "skip", "3", "--why", "was sent by hand")
	seen := b.resend("--dry-run")
	require.Equal(t, []int{1, 2}, []int{seen.Done, seen.Skipped})
	require.Equal(t, 1, b.resend("--anyway", "--why", "room again").Done)
	var states []string
	for _, one := range b.parked() {
		states = append(states, one.State)
	}
	require.Equal(t, []string{"skipped", "waits", "skipped"}, states)
	require.Equal(t, 2, b.resend("--skipped", "--anyway", "--why", "order does not matter").Done)
}

func TestResend_PeopleReadPlainCausesAndProgramsTheReleasedOnes(t *testing.T) {
	b := setup(t)
	b.exhaust("1", "claim: ERROR: cannot execute INSERT in a read-only transaction (SQLSTATE 25006)")
	out, _ := b.do(0, "resend", "--dry-run")
	require.Regexp(t, `billing +orders +read-only database +1\n`, out)
	out, _ = b.do(0, "resend", "--dry-run", "--json")
	require.Contains(t, out, `"cause":"database only read"`)
}
