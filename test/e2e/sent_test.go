package e2e_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func TestOutbox_WhatHandlersSendArrivesOnEachBroker(t *testing.T) {
	shown.OnEachBroker(t, "what a handler sends arrives if it commits, once and, but on sqs, in the order of its key", func(t *testing.T, name string) {
		q := openQueue(t, name, brokers.Environment())
		const accounts, each = 5, 20
		st, err := postgres.New(q.db.Pool, postgres.Config{Schema: q.db.Schema})
		require.NoError(q.t, err)
		to, closeSink, err := q.broker.Sink(q.t.Context())
		require.NoError(q.t, err)
		defer closeSink()
		relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{PollMax: 20 * time.Millisecond})
		require.NoError(q.t, err)
		ctx, stop := context.WithCancel(q.t.Context())
		defer stop()
		ended := make(chan error, 1)
		go func() { ended <- relay.Run(ctx) }()

		box := q.consumer(q.db.Pool, nil)
		errNo := errors.New("no")
		for number := range accounts * each {
			for _, end := range []error{errNo, nil} { // it fails first
				_, err := box.Do(ctx, key(fmt.Sprint(number)), func(ctx context.Context) error {
					one := outbox.Message{
						Topic: q.topic, Key: fmt.Sprint("account-", number%accounts), Payload: fmt.Appendf(nil, "%d %d", number%accounts, number),
					}
					return errors.Join(outbox.Append(ctx, st, one), end)
				})
				require.ErrorIs(q.t, err, end)
			}
		}
		require.Eventually(q.t, func() bool { return passed(ctx, st) }, patience, 10*time.Millisecond, "not everything is published")
		stop()
		require.NoError(q.t, <-ended)

		payloads, err := q.broker.Read(q.t.Context(), q.topic)
		require.NoError(q.t, err)
		require.Len(q.t, payloads, accounts*each)
		if name == brokers.SQS { // a standard queue keeps no order, so only what comes twice shows below
			slices.SortFunc(payloads, func(a, b []byte) int { return cmp.Or(len(a)-len(b), bytes.Compare(a, b)) })
		}
		last := make(map[string]int)
		for _, payload := range payloads {
			account, text, _ := strings.Cut(string(payload), " ")
			number, err := strconv.Atoi(text)
			require.NoError(q.t, err)
			require.True(q.t, number > last[account] || last[account] == 0, "%d came after %d", number, last[account])
			last[account] = number
		}
	})
}
