//go:build unix

package lifecycle_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

// With -v it prints how long that takes.
func TestTakeover_OthersGoOnAfterAKillOrAFreeze(t *testing.T) {
	t.Parallel()
	for _, broker := range []string{brokers.Kafka, brokers.NATS} {
		for fault, signal := range map[string]syscall.Signal{"kill": syscall.SIGKILL, "freeze": syscall.SIGSTOP} {
			t.Run(broker+"/"+fault, func(t *testing.T) { takeOver(t, setup(t, setting{Broker: broker, Defaults: true}), signal) })
		}
	}
}

func takeOver(t *testing.T, b *bed, signal syscall.Signal) {
	t.Helper()
	r, onKafka := role{Name: billing}, b.Broker == brokers.Kafka
	b.accounts = 64
	victim := b.spawn(r)
	b.send(b.accounts)
	b.handlesFrom(billing, 1)
	other := b.start(r)
	if onKafka {
		other.says("Partitions are taken over") // its share
	}
	b.until("all is acked", func() bool { return b.lag() == 0 })

	require.NoError(t, victim.system.Load().Signal(signal))
	began := time.Now()
	b.send(b.accounts)
	b.handlesFrom(billing, 1)
	t.Logf("its messages have waited for %v", time.Since(began).Round(100*time.Millisecond))
	require.NotContains(t, other.String(), "level=ERROR")
	if signal == syscall.SIGSTOP && onKafka {
		require.NoError(t, victim.system.Load().Signal(syscall.SIGCONT))
		victim.says("has lost its partitions").says("Partitions are taken over")
		b.send(b.accounts)
		b.handlesFrom(billing, 1)
		require.NotContains(t, victim.String(), "level=ERROR")
	}
}
