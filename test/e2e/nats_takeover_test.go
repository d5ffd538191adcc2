//go:build unix

package e2e_test

import (
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
)

// The variables that turn a run of the test below into one of its readers.
const (
	natsReaderURL    = "ONCEBOX_E2E_READER_URL"
	natsReaderDSN    = "ONCEBOX_E2E_READER_DSN"
	natsReaderSchema = "ONCEBOX_E2E_READER_SCHEMA"
)

// natsReader is a process that books steps until its input is closed.
type natsReader struct {
	*exec.Cmd
	input io.Closer
}

func (b *natsBook) startReader(url string) natsReader {
	b.t.Helper()
	process := child.Rerun(b.t.Context(), b.t, natsReaderURL+"="+url, natsReaderSchema+"="+b.db.Schema,
		natsReaderDSN+"="+b.db.Pool.Config().ConnString(), "GORACE=halt_on_error=1 atexit_sleep_ms=0")
	input, err := process.StdinPipe()
	require.NoError(b.t, err)
	require.NoError(b.t, process.Start())
	b.t.Cleanup(func() { _ = process.Wait() }) // it is killed
	return natsReader{process, input}
}

func beNATSReader(t *testing.T, schema string) {
	pool, err := pgxpool.New(t.Context(), os.Getenv(natsReaderDSN))
	require.NoError(t, err)
	defer pool.Close()
	box, err := newBilling(pool, schema, retriesSteps)
	require.NoError(t, err)
	config := natsInOrder(nil)
	config.URL = os.Getenv(natsReaderURL)
	defer serve(t, config, box.Middleware(bookSteps(schema)))()
	_, err = io.Copy(io.Discard, os.Stdin)
	require.NoError(t, err)
}

func TestNATS_OrderHoldsWhenReadersFreezeDieAndStop(t *testing.T) {
	t.Parallel()
	if schema := os.Getenv(natsReaderSchema); schema != "" {
		beNATSReader(t, schema)
		return
	}
	running := startNATS(t)
	b := openNATSBook(t, makeOrders(t, running.connect(t)))
	b.orders.makeDurable(t, pinnedBilling(time.Second))
	readers := map[int]natsReader{}
	for range 3 {
		one := b.startReader(running.url())
		readers[one.Process.Pid] = one
	}
	require.Eventually(t, func() bool { return b.orders.state(t).NumWaiting == 3 }, patience, 10*time.Millisecond)

	// inMidWork returns the reader once it has acked messages above one that it can't finish.
	inMidWork := func() natsReader {
		b.send(natsAccounts, 0)
		b.inOrder()
		pid := b.db.Counts(t, `SELECT 'last', pid FROM %s ORDER BY n DESC LIMIT 1`, "booking")["last"]
		b.send(6*natsAccounts, pid)
		b.awaitBooked(b.sent - 5*natsAccounts)
		return readers[pid]
	}

	frozen := inMidWork()
	pin := b.orders.state(t).PriorityGroups[0].PinnedClientID
	require.NoError(t, frozen.Process.Signal(syscall.SIGSTOP))
	require.Eventually(t, func() bool { // it may hold claims, which only its waking frees
		state := b.orders.state(t)
		now := state.PriorityGroups[0].PinnedClientID
		return now != "" && now != pin && state.Delivered.Consumer > 1 || int(state.AckFloor.Stream) == b.sent
	}, patience, 10*time.Millisecond)
	b.send(3*natsAccounts, 0)
	require.NoError(t, frozen.Process.Signal(syscall.SIGCONT))

	require.NoError(t, inMidWork().Process.Kill())

	stopped := inMidWork()
	require.NoError(t, stopped.input.Close())
	require.NoError(t, stopped.Wait())
	b.inOrder()
}

// natsCable is a cable that the client dials with.
type natsCable struct{ cable }

func (c *natsCable) Dial(network, address string) (net.Conn, error) { return c.dial(network, address) }

func TestNATS_OrderHoldsThroughCutConnectionsAndARestart(t *testing.T) {
	t.Parallel()
	running := startNATS(t)
	own := running.connect(t)
	b := openNATSBook(t, makeOrders(t, own))
	b.orders.makeDurable(t, pinnedBilling(time.Second))
	handle := b.consumer(b.db.Pool, retriesSteps).Middleware(bookSteps(b.db.Schema))
	var way natsCable
	for range 2 {
		conn, err := natsgo.Connect(running.url(), natsgo.SetCustomDialer(&way), natsgo.ReconnectBufSize(-1),
			natsgo.MaxReconnects(-1), natsgo.ReconnectWait(20*time.Millisecond), natsgo.ReconnectJitter(0, 0))
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		t.Cleanup(serve(t, natsInOrder(conn), handle))
	}
	for name, disturb := range map[string]func(){
		"a cut": way.cut,
		"lost deliveries and acks": func() {
			way.dead.Store(true)
			b.send(natsAccounts, 0)
			way.cut()
			way.dead.Store(false)
		},
		"a restart": func() {
			reconnects := own.Stats().Reconnects
			running.restart(t)
			require.Eventually(t, func() bool { return own.Stats().Reconnects > reconnects && own.IsConnected() }, patience, 5*time.Millisecond)
		},
	} {
		t.Log(name)
		b.send(6*natsAccounts, 0)
		b.awaitBooked(b.sent - 5*natsAccounts)
		disturb()
		b.send(natsAccounts, 0)
		b.inOrder()
	}
}
