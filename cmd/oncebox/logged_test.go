package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// journal is the default log while a test runs.
type journal struct {
	t *testing.T

	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func openJournal(t *testing.T) *journal {
	t.Helper()
	j := &journal{t: t}
	before := slog.Default()
	t.Cleanup(func() { slog.SetDefault(before) })
	slog.SetDefault(slog.New(slog.NewJSONHandler(j, nil)))
	return j
}

func (j *journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(line)
}

// line is a line of the log.
type line struct {
	Level, Msg, Consumer, Topic, Class, Claim, Letter, Cause, Next string
	Attempts                                                       int
}

// lines are those since the last call.
func (j *journal) lines() (lines []line) {
	j.t.Helper()
	j.mu.Lock()
	defer j.mu.Unlock()
	require.NotContains(j.t, j.text.String(), "secret")
	for text := range strings.Lines(j.text.String()) {
		var one line
		require.NoError(j.t, json.Unmarshal([]byte(text), &one))
		lines = append(lines, one)
	}
	j.text.Reset()
	return lines
}

// follow runs the command that a line names, as it is.
func (j *journal) follow(one line) (out string) {
	j.t.Helper()
	words := strings.Fields(one.Next)
	require.NotEmpty(j.t, words, "%+v", one)
	require.Equal(j.t, "oncebox", words[0])
	status, out, errOut := execute(j.t, "", words[1:]...)
	require.Zero(j.t, status, errOut)
	return out
}

func TestLog_AMessageThatIsGivenUpIsOneLineWithTheCommandThatShowsIt(t *testing.T) {
	b, log := setup(t), openJournal(t)
	handlers, err := consumer.New(b.Store, consumer.Config{Name: "billing", Key: consumer.Metadata("order"), MaxAttempts: 2, NackDelay: -1})
	require.NoError(t, err)
	leased, err := consumer.NewLeased(b.Store, consumer.LeasedConfig{
		Config: consumer.Config{Name: "payments", Key: consumer.Metadata("order"), MaxAttempts: 2, NackDelay: -1}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	bug := errors.New("no account of secret")
	for _, one := range []struct {
		by       consumer.Protector
		order    string
		fails    error
		class    dedup.Class
		attempts int
	}{
		{handlers, "", nil, dedup.ClassInvalidKey, 0},
		{handlers, "1", dedup.Permanent(bug), dedup.ClassPermanent, 1},
		{handlers, "2", bug, dedup.ClassExhausted, 2},
		{leased, "", nil, dedup.ClassInvalidKey, 0},
		{leased, "3", dedup.Permanent(bug), dedup.ClassPermanent, 1},
		{leased, "4", bug, dedup.ClassIndeterminate, 1},
	} {
		handle := one.by.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, one.fails })
		for acked, more := false, 3; !acked || one.order != "" && more > 0; more-- { // it is sent again
			msg := message.NewMessage("m-"+one.order, []byte("secret-payload"))
			if one.order != "" {
				msg.Metadata.Set("order", one.order)
			}
			_, err := handle(msg)
			acked = err == nil
		}
		lines := log.lines()
		require.Len(t, lines, 1, "%v", lines)
		require.Equal(t, "WARN", lines[0].Level)
		require.Equal(t, string(one.class), lines[0].Class)
		require.Equal(t, one.attempts, lines[0].Attempts, "%+v", lines[0])
		require.Equal(t, one.order == "", lines[0].Claim == "", "%+v", lines[0])
		require.Regexp(t, `no account of #$|^key: metadata "order"|^outcome of this intent is unknown`, lines[0].Cause)
		shown := log.follow(lines[0])
		for _, fact := range []string{lines[0].Consumer, lines[0].Letter, lines[0].Class} {
			require.Contains(t, shown, fact)
		}
	}
}

func TestLog_AnAbandonedMessageIsOneLineWithTheCommandThatShowsItsRecord(t *testing.T) {
	b, log := setup(t), openJournal(t)
	mails, err := consumer.NewLeased(b.Store, consumer.LeasedConfig{
		Config: consumer.Config{Name: "mails", Key: consumer.Metadata("order"), NackDelay: -1, BusyHold: -1}, Recovery: consumer.Abandon(),
	})
	require.NoError(t, err)
	handle := mails.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, errors.New("timeout") })
	for acked, tries := false, 0; !acked || tries < 3; tries++ {
		msg := message.NewMessage("m", nil)
		msg.Metadata.Set("order", "1")
		_, err := handle(msg)
		acked = err == nil
	}
	lines := log.lines()
	require.Len(t, lines, 1, "%v", lines)
	require.Contains(t, lines[0].Msg, "abandoned")
	require.Contains(t, log.follow(lines[0]), lines[0].Claim)
}

// refusing is a sink that refuses what is in German.
type refusing struct{}

func (refusing) Publish(_ context.Context, page outbox.Page) []error {
	answers := make([]error, len(page.Messages))
	for i, one := range page.Messages {
		if one.Headers["language"] == "de" {
			answers[i] = dedup.Permanent(errors.New("secret"))
		}
	}
	return answers
}

func TestLog_AMessageThatARelayGivesUpIsOneLineWithTheCommandThatShowsIt(t *testing.T) {
	b, log := setup(t), openJournal(t)
	require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error {
		var all []outbox.Message
		for _, language := range []string{"en", "de", "en", "de"} {
			all = append(all, outbox.Message{Topic: "orders", Payload: []byte("secret"), Headers: map[string]string{"language": language}})
		}
		return outbox.Append(t.Context(), b.Tx(tx), all...)
	}))
	relay, err := outbox.NewRelay(b.Store, refusing{}, outbox.RelayConfig{})
	require.NoError(t, err)
	running, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- relay.Run(running) }()
	var lines []line
	require.Eventually(t, func() bool { lines = append(lines, log.lines()...); return len(lines) >= 2 }, patience, time.Millisecond)
	stop()
	require.NoError(t, <-ended)
	require.Len(t, append(lines, log.lines()...), 2)
	first, second := log.follow(lines[0]), log.follow(lines[1])
	require.NotEqual(t, first, second)
	for _, shown := range []string{first, second} {
		require.Equal(t, 1, strings.Count(shown, "orders"), shown)
	}
}

func TestLog_AParkedSagaIsOneLineWithTheCommandThatShowsIt(t *testing.T) {
	b, log := setup(t), openJournal(t)
	type order struct{}
	fail := func(context.Context, *order) error { return dedup.Permanent(errors.New("no secret")) }
	checkout, err := saga.New(b.Store, saga.Definition[order]{Name: "checkout", Steps: []saga.Step[order]{
		{Name: "reserve", Do: saga.Local(func(context.Context, *order) error { return nil }), Compensate: saga.Local(fail)},
		{Name: "charge", Do: saga.Local(fail), Compensate: saga.Local(fail)},
	}})
	require.NoError(t, err)
	runner, err := saga.NewRunner(b.Store, saga.RunnerConfig{}, checkout)
	require.NoError(t, err)
	running, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- runner.Run(running) }()
	key := dedup.Key{Scope: dedup.Global, ID: "1"}
	_, err = checkout.Start(t.Context(), key, order{})
	require.NoError(t, err)
	found, err := checkout.Wait(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, store.SagaCompensationFailed, found.Status)
	stop()
	require.NoError(t, <-ended)
	lines := log.lines()
	require.Len(t, lines, 1, "%v", lines)
	require.Contains(t, log.follow(lines[0]), "reserve")
}
