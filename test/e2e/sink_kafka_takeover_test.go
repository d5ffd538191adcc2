//go:build !nokafka

package e2e_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

func TestKafkaExactlyOnce_ABucketConnectsOnlyForItsFirstMessage(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	var dialed atomic.Int64
	owner := k.owner(1, func(c *sink.Config) {
		c.Options = []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
			dialed.Add(1)
			return new(net.Dialer).DialContext(ctx, network, host)
		})}
	})
	for bucket := range store.Buckets {
		require.NoError(t, owner.Resume(t.Context(), outbox.Takeover{Origin: k.origin, Bucket: bucket, Epoch: 1}))
	}
	require.LessOrEqual(t, dialed.Swap(0), int64(4))
	require.Equal(t, []error{nil}, owner.publish(0, k.numbered(1, 1)...))
	require.LessOrEqual(t, dialed.Load(), int64(5))
}

// The former owner has been frozen in its own takeover, and so fences the later one, which has no producer yet.
func TestKafkaExactlyOnce_WhatAFormerOwnerPublishesAfterATakeOverIsNotSentAgain(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	later, messages := k.owner(2, nil), k.numbered(1, 1)
	require.Equal(t, []error{nil}, k.owner(1, nil).publish(0, messages...))
	results := later.Publish(t.Context(), outbox.Page{Origin: k.origin, Bucket: 3, Epoch: 2, Messages: messages})
	require.ErrorIs(t, results[0], outbox.ErrFenced)
	require.NoError(t, later.Resume(t.Context(), outbox.Takeover{Origin: k.origin, Bucket: 3, Epoch: 2}))
	require.Equal(t, []error{nil, nil}, later.publish(0, k.numbered(1, 2)...))
	require.Equal(t, []string{"1", "2"}, k.committed())
}
