//go:build !nokafka

package e2e_test

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
)

// severed is a client's network that breaks at the next end of a transaction, and stays broken
// until it is healed.
type severed struct {
	armed     atomic.Bool
	delivered bool // whether the broker gets the request; its answer is lost in any case
	broken    atomic.Bool
}

var errSevered = errors.New("network is severed")

func (s *severed) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if s.broken.Load() {
		return nil, errSevered
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return &severedConn{conn, s}, err
}

type severedConn struct {
	net.Conn
	by *severed
}

func (c *severedConn) Write(request []byte) (int, error) {
	const size = 4 // of the length before the key of the request
	ending := len(request) > size+2 && int16(binary.BigEndian.Uint16(request[size:])) == int16(kmsg.EndTxn)
	if ending && c.by.armed.Swap(false) {
		c.by.broken.Store(true)
		if c.by.delivered {
			if n, err := c.Conn.Write(request); err != nil {
				return n, err
			}
			_, _ = c.Read(make([]byte, 1<<10)) // it has been answered
		}
	}
	if c.by.broken.Load() {
		return 0, errors.Join(errSevered, c.Close())
	}
	return c.Conn.Write(request)
}

func TestKafkaExactlyOnce_AnswerToACommitIsLost(t *testing.T) {
	t.Parallel()
	for name, delivered := range map[string]bool{"request lost": false, "reply lost": true} {
		for name2, taken := range map[string]bool{"the owner goes on": false, "another takes over": true} {
			t.Run(name+", "+name2, func(t *testing.T) {
				t.Parallel()
				k := makeKafkaTopic(t, 1, nil)
				network := &severed{delivered: delivered}
				first := k.owner(1, func(c *sink.Config) {
					c.Options, c.PublishTimeout = []kgo.Opt{kgo.Dialer(network.dial)}, 3*time.Second
				})
				first.published(1, 1, 2)
				network.armed.Store(true)
				for _, err := range first.publish(1, k.numbered(3, 5)...) {
					require.ErrorIs(t, err, outbox.ErrOutage)
				}
				require.True(t, network.broken.Load())
				network.broken.Store(false)
				next := first
				if taken {
					next = k.owner(2, nil)
				}
				next.published(1, 3, 5)
				next.published(1, 6, 6)
				require.Equal(t, numbersOf(1, 6), k.committed())
			})
		}
	}
}

// canceling ends a context just before the client would buffer a record.
type canceling struct {
	cancel atomic.Pointer[context.CancelFunc]
}

func (c *canceling) OnProduceRecordBuffered(*kgo.Record) {
	if cancel := c.cancel.Load(); cancel != nil {
		(*cancel)()
	}
}

func TestKafkaSinks_AwaitTheAnswersForRecordsThatWereNeverBuffered(t *testing.T) {
	t.Parallel()
	k, hook := makeKafkaTopic(t, 1, nil), new(canceling)
	hooked := func(c *sink.Config) { c.Options = append(c.Options, kgo.WithHooks(hook)) }
	exactly, config := k.owner(1, hooked), k.config()
	hooked(&config)
	atLeast, err := sink.New(config)
	require.NoError(t, err)
	t.Cleanup(atLeast.Close)
	for range 20 {
		for _, to := range []outbox.Sink{exactly, atLeast} {
			ctx, cancel := context.WithCancel(t.Context())
			hook.cancel.Store(&cancel)
			results := to.Publish(ctx, outbox.Page{Origin: k.origin, Bucket: 3, Epoch: 1, Messages: k.numbered(1, 1)})
			require.ErrorIs(t, results[0], outbox.ErrOutage)
		}
	}
	hook.cancel.Store(nil)
	exactly.published(0, 1, 2)
	require.Equal(t, numbersOf(1, 2), k.committed())
}
