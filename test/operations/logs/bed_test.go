package logs_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// patience bounds every wait for a fact.
const patience = 30 * time.Second

// program is one on a real Postgres, with what it logs.
type program struct {
	*testing.T
	db     *pgtest.DB
	store  *postgres.Store
	logger *slog.Logger

	mu    sync.Mutex
	heard []string
}

func open(t *testing.T) *program {
	t.Helper()
	p := &program{T: t, db: pgtest.Migrated(t)}
	_, err := p.db.Pool.Exec(t.Context(), `CREATE TABLE `+p.invoices()+` (order_id text NOT NULL)`)
	require.NoError(t, err)
	p.store, err = postgres.New(p.db.Pool, postgres.Config{Schema: p.db.Schema})
	require.NoError(t, err)
	p.logger = slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{ReplaceAttr: func(_ []string, one slog.Attr) slog.Attr {
		if one.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return one
	}}))
	return p
}

// openSilent is open for a program that sets no logger. No other test may run meanwhile.
func openSilent(t *testing.T) *program {
	t.Helper()
	p, before := open(t), slog.Default()
	t.Cleanup(func() { slog.SetDefault(before) })
	slog.SetDefault(p.logger)
	return p
}

func (p *program) invoices() string { return pgx.Identifier{p.db.Schema, "invoice"}.Sanitize() }

// bill writes an invoice in the transaction of the message's claim.
func (p *program) bill(msg *message.Message) error {
	tx, err := postgres.TxFrom(msg.Context())
	if err != nil {
		return err
	}
	_, err = tx.Exec(msg.Context(), `INSERT INTO `+p.invoices()+` VALUES ($1)`, msg.Metadata.Get("order_id"))
	return err
}

// Write keeps a line of the log.
func (p *program) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.heard = append(p.heard, strings.TrimSuffix(string(line), "\n"))
	return len(line), nil
}

// watermill is the logger for subscribers.
func (p *program) watermill() watermill.LoggerAdapter { return watermill.NewSlogLogger(p.logger) }

func (p *program) lines() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string{}, p.heard...)
}

// await waits for a fact.
func (p *program) await(what string, met func() bool) {
	p.Helper()
	deadline := time.Now().Add(patience)
	for !met() {
		if time.Now().After(deadline) {
			require.Fail(p, "not in time: "+what, "logged:\n%s", strings.Join(p.lines(), "\n"))
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// awaitLines waits until so many lines are logged.
func (p *program) awaitLines(count int) {
	p.Helper()
	p.await(fmt.Sprint(count, " lines"), func() bool { return len(p.lines()) >= count })
}

// outage checks that the log has two lines, one of an outage and one of its end.
func (p *program) outage(begins, ends string) {
	p.Helper()
	lines := p.lines()
	require.Len(p, lines, 2, "%s", strings.Join(lines, "\n"))
	require.Contains(p, lines[0], begins)
	require.Contains(p, lines[1], ends)
	require.Regexp(p, `after=\d`, lines[1])
}

// start runs something until stop is called.
func (p *program) start(run func(context.Context) error) (stop func()) {
	p.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(p.Context()))
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	var once sync.Once
	stop = func() {
		once.Do(func() {
			cancel()
			require.NoError(p, <-ended)
		})
	}
	p.Cleanup(stop)
	return stop
}

// handle starts a router with one handler. Watermill's own lines are left out.
func (p *program) handle(topic string, from message.Subscriber, by message.NoPublishHandlerFunc, around message.HandlerMiddleware) (stop func()) {
	p.Helper()
	router := message.NewDefaultRouter(watermill.NopLogger{})
	router.AddConsumerHandler("billing", topic, from, by).AddMiddleware(around)
	stop = p.start(router.Run)
	<-router.Running()
	return stop
}

// send commits a message to the outbox.
func (p *program) send(topic, id string) {
	p.Helper()
	require.NoError(p, pgx.BeginFunc(p.Context(), p.db.Pool, func(tx pgx.Tx) error {
		return outbox.Append(p.Context(), p.store.Tx(tx), outbox.Message{
			Topic: topic, Key: id, Payload: []byte(id), Headers: map[string]string{"order_id": id},
		})
	}))
	p.store.Wake()
}

func order(id string) *message.Message {
	msg := message.NewMessage("m-"+id, message.Payload(`{}`))
	msg.Metadata.Set("order_id", id)
	return msg
}
