package restoring

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// Stage is where a story is played.
type Stage struct {
	// Shop is the address of a database with the tables of oncebox and [Tables].
	Shop string
	// NATS is the server's address, and Command the path of a built oncebox.
	NATS, Command string
	// Backup takes a backup of a database. Its result restores that, and returns the address from then on.
	Backup func(ctx context.Context, address string) (restore func(context.Context) (string, error), err error)
	// Patience is how long the operator goes on before a history counts as stalled.
	Patience time.Duration
}

// history is a story being played.
type history struct {
	Story
	Stage
	name      string
	orders    map[string]Order
	provider  *fakeprovider.Server
	transport *provider.Transport
	js        jetstream.JetStream

	pool     *pgxpool.Pool
	requests map[Way]http.Handler
	stopShop func() error

	logger        *slog.Logger
	mu            sync.Mutex
	log           strings.Builder
	starts        int
	commands      int
	hasReconciled bool
	folder        string // for the operator's files
}

func (h *history) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if strings.Contains(string(line), "service has started") {
		h.starts++
	}
	return h.log.Write(line)
}

func (h *history) started() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.starts
}

// Play plays a story. An error means that it could not be played, or judged.
func Play(ctx context.Context, story Story, on Stage) (found Result, err error) {
	h := &history{Story: story, Stage: on, name: "r" + strings.ToLower(rand.Text()[:10]), orders: make(map[string]Order)}
	h.logger = slog.New(slog.NewTextHandler(h, nil))
	for _, one := range slices.Concat(story.Before, story.Lost, story.Down) {
		h.orders[one.ID] = one
	}
	if h.transport, err = provider.NewTransport(provider.StripeV1(), provider.TransportConfig{}); err != nil {
		return found, err
	}
	if h.provider, err = fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{}); err != nil {
		return found, err
	}
	defer h.provider.Close()
	if h.folder, err = os.MkdirTemp("", "restoring"); err != nil {
		return found, err
	}
	defer func() { _ = os.RemoveAll(h.folder) }()
	defer func() { found.Log, found.Commands = h.log.String(), h.commands }()
	conn, err := natsgo.Connect(on.NATS)
	if err != nil {
		return found, err
	}
	defer conn.Close()
	if h.js, err = jetstream.New(conn); err != nil {
		return found, err
	}
	defer h.dropStreams(ctx)
	if err := h.open(ctx); err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, h.stopShop()) }()
	if err := h.loseWork(ctx); err != nil {
		return found, err
	}
	if err := h.recover(ctx); err != nil {
		return found, err
	}
	return h.judge(ctx)
}

func connect(ctx context.Context, address string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(address)
	if err != nil {
		return nil, err
	}
	config.MaxConns = 4
	return pgxpool.NewWithConfig(ctx, config)
}

// run returns when a service has started.
func (h *history) run(ctx context.Context, s *service) (stop func() error, err error) {
	running, cancel := context.WithCancel(ctx)
	ended, before := make(chan error, 1), h.started()
	go func() { ended <- s.Run(running); cancel() }()
	stop = sync.OnceValue(func() error { cancel(); return <-ended })
	for h.started() == before {
		if !deadline.Sleep(running, 20*time.Millisecond) {
			return nil, fmt.Errorf("a service has not started: %w", errors.Join(stop(), ctx.Err()))
		}
	}
	return stop, nil
}

// open starts the shop.
func (h *history) open(ctx context.Context) error {
	pool, err := connect(ctx, h.Shop)
	if err != nil {
		return err
	}
	shop, requests := h.shop(pool)
	stop, err := h.run(ctx, shop)
	if err != nil {
		pool.Close()
		return err
	}
	h.pool, h.requests, h.stopShop = pool, requests, func() error { defer pool.Close(); return stop() }
	return nil
}

// loseWork takes a backup, goes on, and restores it.
func (h *history) loseWork(ctx context.Context) error {
	if err := errors.Join(h.place(ctx, h.Before, true), h.awaitQuiet(ctx, true)); err != nil {
		return err
	}
	restore, err := h.Backup(ctx, h.Shop)
	if err != nil {
		return fmt.Errorf("back up: %w", err)
	}
	if err := errors.Join(h.place(ctx, h.Lost, true), h.awaitQuiet(ctx, true), h.stopShop()); err != nil {
		return err
	}
	h.provider.Advance(48 * time.Hour)
	if h.Shop, err = restore(ctx); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return h.place(ctx, h.Down, false)
}

// place sends the messages of orders, and their requests if asked to.
func (h *history) place(ctx context.Context, orders []Order, requests bool) error {
	for _, one := range orders {
		if one.isRequest() {
			if requests {
				h.request(ctx, one)
			}
			continue
		}
		payload, _ := json.Marshal(one) // it has only plain fields
		if _, err := h.js.PublishMsg(ctx, &natsgo.Msg{Subject: h.topic(string(one.Way)), Header: natsgo.Header{"name": {"Order"}}, Data: payload}); err != nil {
			return fmt.Errorf("place %s: %w", one.ID, err)
		}
	}
	return nil
}

func (o Order) isRequest() bool { return o.Way == ByEndpoint || o.Way == ByGuard }

// request is that of a client who tries again later, whatever the answer.
func (h *history) request(ctx context.Context, one Order) {
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay?"+one.ID, nil)
	request.Header.Set("Idempotency-Key", uuid.NewHash(sha256.New(), uuid.Nil, []byte(one.ID), 4).String())
	answer := httptest.NewRecorder()
	h.requests[one.Way].ServeHTTP(answer, request)
	h.logger.Info("request", "order", one.ID, "status", answer.Code, "body", answer.Body.String())
}

func (h *history) retryRequests(ctx context.Context) {
	for _, one := range h.orders {
		if one.isRequest() {
			h.request(ctx, one)
		}
	}
}
