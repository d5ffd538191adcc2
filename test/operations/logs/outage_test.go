package logs_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// deliver has messages handled until each is acked, as a broker does.
func (p *program) deliver(by *consumer.Consumer, handler message.HandlerFunc, count int) (acked *sync.WaitGroup) {
	acked = new(sync.WaitGroup)
	for i := range count {
		acked.Go(func() {
			for p.Context().Err() == nil {
				if _, err := by.Middleware(handler)(order(fmt.Sprint(i))); err == nil {
					return
				}
			}
		})
	}
	return acked
}

// idle is a sink to which nothing comes.
type idle struct{}

func (idle) Publish(_ context.Context, page outbox.Page) []error {
	return make([]error, len(page.Messages))
}

func TestLogs_ADatabaseThatIsAwayIsTwoLinesOfEachWhoNeedsIt(t *testing.T) {
	t.Parallel()
	p := open(t)
	config := p.db.Pool.Config()
	proxy, err := pgproxy.Start(config)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, proxy.Close()) })
	proxy.GoAway()
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: p.db.Schema})
	require.NoError(t, err)

	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), NackDelay: time.Millisecond, Logger: p.logger})
	require.NoError(t, err)
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{Logger: p.logger})
	require.NoError(t, err)
	relay, err := outbox.NewRelay(st, idle{}, outbox.RelayConfig{Logger: p.logger})
	require.NoError(t, err)
	nothing := saga.Local(func(context.Context, *bought) error { return nil })
	checkout, err := saga.New(st, saga.Definition[bought]{Name: "checkout", Steps: []saga.Step[bought]{{Name: "reserve", Do: nothing, Compensate: nothing}}})
	require.NoError(t, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{Logger: p.logger}, checkout)
	require.NoError(t, err)
	looked, err := health.New(st, health.Config{Every: 200 * time.Millisecond, Timeout: patience, Logger: p.logger})
	require.NoError(t, err)
	probing := func(ctx context.Context) error {
		for ctx.Err() == nil {
			looked.Ready(httptest.NewRecorder(), httptest.NewRequest("GET", "/ready", nil))
			time.Sleep(100 * time.Millisecond)
		}
		return nil
	}
	var stops []func()
	for _, run := range []func(context.Context) error{sweeper.Run, relay.Run, runner.Run, probing} {
		stops = append(stops, p.start(run))
	}
	acked := p.deliver(billing, func(msg *message.Message) ([]*message.Message, error) { return nil, p.bill(msg) }, 10)

	outages := []struct{ begins, ends string }{
		{"store can't be used: nothing is handled until it can", "store can be used again"},
		{"sweeping fails", "sweeping works again"},
		{"outbox: the relay can't use its database", "the relay can use its database again"},
		{"sagas wait: the store can't be used", "sagas go on: the store can be used again"},
		{"not ready: the store can't be used", "ready again"},
	}
	p.awaitLines(len(outages))
	proxy.ComeBack()
	acked.Wait()
	p.awaitLines(2 * len(outages))
	for _, stop := range stops {
		stop()
	}
	lines := p.lines()
	all := strings.Join(lines, "\n")
	require.Len(t, lines, 2*len(outages), all)
	for _, one := range outages {
		require.Contains(t, strings.Join(lines[:len(outages)], "\n"), "level=WARN msg=\""+one.begins)
		require.Contains(t, strings.Join(lines[len(outages):], "\n"), one.ends)
	}
}

func TestLogs_AServerThatHandlersNeedIsTwoLinesWhenItIsAway(t *testing.T) {
	t.Parallel()
	p := open(t)
	billing, err := consumer.New(p.store, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), NackDelay: 50 * time.Millisecond, Logger: p.logger})
	require.NoError(t, err)
	socket := filepath.Join(t.TempDir(), "warehouse")
	acked := p.deliver(billing, func(msg *message.Message) ([]*message.Message, error) {
		conn, err := net.Dial("unix", socket)
		if err != nil {
			return nil, fmt.Errorf("ask for order number %s: %w", msg.Metadata.Get("order_id"), err)
		}
		return nil, errors.Join(conn.Close(), p.bill(msg))
	}, 10)
	p.awaitLines(1)
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	acked.Wait()
	p.outage("handlers fail since something that they need is unavailable", "handlers work again")
	require.Contains(t, p.lines()[0], "dial unix "+socket)
	require.NotContains(t, p.lines()[0], "order number", "the rest of an error may hold data")
}

// line is the way to a broker, which can be cut.
type line struct {
	mu    sync.Mutex // guards the rest
	away  bool
	conns []net.Conn
}

// Dial connects, unless the line is cut.
func (l *line) Dial(network, address string) (net.Conn, error) {
	return l.DialContext(context.Background(), network, address)
}

// DialContext is Dial.
func (l *line) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.away {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		l.conns = append(l.conns, conn)
	}
	return conn, err
}

func (l *line) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.away = true
	for _, one := range l.conns {
		_ = one.Close()
	}
}

func (l *line) mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.away = false
}
