package sqlqueue

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/pgshared/beside"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/store"
)

const (
	// wakeGap is the least time between two notifications.
	wakeGap = 10 * time.Millisecond
	// wakeTimeout bounds a notification, and the login of the listener.
	wakeTimeout = 5 * time.Second
	// listenAgain is the pause after the listener's connection has failed.
	listenAgain = 5 * time.Second
)

// waker wakes the readers of a topic when the relay has written to it: by a bell in this process, and by NOTIFY in others.
// A lost wake-up costs a polling interval.
type waker struct {
	pool    *pgxpool.Pool
	wanted  chan struct{} // the first subscription closes it
	written chan struct{} // has a value when unsent has topics
	stop    func()

	mu     sync.Mutex // guards the rest, whose keys come from addressOf
	bells  map[string]*bell.Bell
	unsent map[string]bool
}

// newWaker runs until stop is called.
func newWaker(ctx context.Context, pool *pgxpool.Pool) *waker {
	w := &waker{
		pool: pool, wanted: make(chan struct{}), written: make(chan struct{}, 1), bells: make(map[string]*bell.Bell), unsent: make(map[string]bool),
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { w.send(ctx) })
	if namespace.Of(pool).Name == "" { // else it has a budget of connections
		running.Go(func() { w.keepListening(ctx) })
	}
	w.stop = func() { cancel(); running.Wait() }
	return w
}

// addressOf hides a topic's name, since any role may listen.
func addressOf(topic string) string { return strconv.FormatInt(streams.Number(topic), 36) }

func (w *waker) bellOf(topic string) *bell.Bell {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.bells) == 0 {
		close(w.wanted)
	}
	address := addressOf(topic)
	if w.bells[address] == nil {
		w.bells[address] = bell.New()
	}
	return w.bells[address]
}

// wake is called when messages are committed. It does not wait.
func (w *waker) wake(messages []store.Outgoing) {
	for i, one := range messages {
		if i == 0 || one.Topic != messages[i-1].Topic {
			w.ring(addressOf(one.Topic), true)
		}
	}
	select {
	case w.written <- struct{}{}:
	default:
	}
}

func (w *waker) ring(address string, everywhere bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if everywhere {
		w.unsent[address] = true
	}
	if readers := w.bells[address]; readers != nil {
		readers.Ring()
	}
}

// notify is alone in its transaction. NOTIFY holds a lock of the whole cluster until COMMIT has ended, so transactions
// with writes would wait for the disk one after another.
const notify = `SELECT pg_notify('oncebox_topics', address) FROM unnest($1::text[]) AS address`

func (w *waker) send(ctx context.Context) {
	for receive(ctx, time.After(wakeGap)) && receive(ctx, w.written) {
		w.mu.Lock()
		addresses := slices.Collect(maps.Keys(w.unsent))
		clear(w.unsent)
		w.mu.Unlock()
		sending, cancel := context.WithTimeout(ctx, wakeTimeout)
		_, _ = w.pool.Exec(sending, notify, addresses) // the relay reports an outage
		cancel()
	}
}

// keepListening logs nothing: the subscriptions report an outage, and the relay a pooler.
func (w *waker) keepListening(ctx context.Context) {
	for again := receive(ctx, w.wanted); again; {
		again = !errors.Is(w.listen(ctx), errors.ErrUnsupported) && receive(ctx, time.After(listenAgain))
	}
}

const listen = `
SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'idle_session_timeout';
LISTEN oncebox_topics`

// listen uses a connection beside the pool. It refuses a pooler, which makes up the process ID that it reports at login.
func (w *waker) listen(ctx context.Context) error {
	opening, cancel := context.WithTimeout(ctx, wakeTimeout)
	defer cancel()
	conn, err := beside.Connect(opening, w.pool.Config())
	if err != nil {
		return err
	}
	defer beside.Close(ctx, conn.PgConn())
	var process int64
	if err := conn.QueryRow(opening, `SELECT pg_backend_pid()`, pgx.QueryExecModeExec).Scan(&process); err != nil {
		return err
	}
	if process != int64(conn.PgConn().PID()) {
		return errors.ErrUnsupported
	}
	if err := conn.PgConn().Exec(opening, listen).Close(); err != nil {
		return err
	}
	for {
		heard, err := conn.WaitForNotification(ctx)
		if err != nil {
			return err
		}
		w.ring(heard.Payload, false)
	}
}

// receive reports false if ctx ends first.
func receive[T any](ctx context.Context, from <-chan T) bool {
	select {
	case <-from:
		return true
	case <-ctx.Done():
		return false
	}
}
