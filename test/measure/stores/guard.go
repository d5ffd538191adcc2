package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

// scopes is so many that none reaches the default limit of new keys.
const scopes = 20_000

// endpoint is a guard, called without a network, whose handler only answers.
type endpoint struct {
	handler http.Handler
	sent    atomic.Int64
}

func newEndpoint(st consumer.LeasedStore, newKeys int) (*endpoint, error) {
	guard, err := httpguard.New(st, httpguard.Config{
		Name: "charges", Scope: func(r *http.Request) (string, error) { return r.Header.Get("Account"), nil }, Recovery: consumer.Manual(), NewKeys: newKeys,
	})
	if err != nil {
		return nil, err
	}
	return &endpoint{handler: guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"id":%q,"cents":1200,"currency":"EUR","status":"succeeded"}`, rand.Text())
	}))}, nil
}

func (e *endpoint) post(ctx context.Context, scope, key string) error {
	request, answer := httptest.NewRequestWithContext(ctx, http.MethodPost, "/charges", strings.NewReader(`{"cents":1200}`)), httptest.NewRecorder()
	request.Header = http.Header{"Account": {scope}, httpguard.DefaultHeader: {key}, "Content-Type": {"application/json"}}
	if e.handler.ServeHTTP(answer, request); answer.Code != http.StatusCreated {
		return fmt.Errorf("the answer is %d: %s", answer.Code, answer.Body)
	}
	return nil
}

func (e *endpoint) fresh(ctx context.Context, _ string) (int, error) {
	return 1, e.post(ctx, fmt.Sprint("account-", e.sent.Add(1)%scopes), rand.Text())
}

var repeatedKey = rand.Text()

func (e *endpoint) repeated(ctx context.Context, tenant string) (int, error) {
	return 1, e.post(ctx, tenant, repeatedKey)
}

// measureGuards compares the guard on Redis with that on Postgres. Both must flush each write before they answer.
func measureGuards(ctx context.Context, url string, records, rounds int, length time.Duration, out io.Writer) (result string, err error) {
	name := rig.Name()
	onRedis, err := rig.OpenRedis(url, name)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, onRedis.Remove(ctx)) }()
	pool, err := connectPostgres(ctx)
	if err != nil {
		return "", err
	}
	defer pool.Close()
	if err := checkDurable(ctx, onRedis, pool); err != nil {
		return "", err
	}
	defer pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+name+` CASCADE`)
	err = pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: name})
	})
	onPostgres, failure := postgres.New(pool, postgres.Config{Schema: name})
	if err = errors.Join(err, failure); err != nil {
		return "", err
	}
	size, err := bytesPerRecord(ctx, onRedis, records)
	if err != nil {
		return "", err
	}
	for _, kind := range []struct {
		name    string
		newKeys int
		send    func(*endpoint, context.Context, string) (int, error)
	}{{"limited", 0, (*endpoint).fresh}, {"unlimited", -1, (*endpoint).fresh}, {"duplicate", 0, (*endpoint).repeated}} {
		both := []variant{{name: "postgres"}, {name: "redis"}}
		for i, st := range []consumer.LeasedStore{onPostgres, onRedis} {
			to, err := newEndpoint(st, kind.newKeys)
			if err != nil {
				return "", err
			}
			both[i].handle = func(ctx context.Context, tenant string) (int, error) { return kind.send(to, ctx, tenant) }
		}
		ratios, err := compare(ctx, kind.name, both, rounds, length, out)
		if err != nil {
			return "", err
		}
		result += fmt.Sprintf(" redis_%s=%.2f", kind.name, ratios["redis"])
	}
	return fmt.Sprint(result, " redis_record_bytes=", size), nil
}

func connectPostgres(ctx context.Context) (*pgxpool.Pool, error) {
	dsn := os.Getenv("ONCEBOX_POSTGRES_DSN")
	config, err := pgxpool.ParseConfig(dsn)
	if dsn == "" || err != nil {
		return nil, errors.New("ONCEBOX_POSTGRES_DSN names no Postgres to compare it with")
	}
	config.MaxConns = int32(2 * len(tenants))
	return pgxpool.NewWithConfig(ctx, config)
}

func checkDurable(ctx context.Context, onRedis *rig.Redis, pool *pgxpool.Pool) error {
	var flushes bool
	err := pool.QueryRow(ctx, `SELECT current_setting('fsync')::bool AND current_setting('synchronous_commit') <> 'off'`).Scan(&flushes)
	settings, failure := onRedis.Client.ConfigGet(ctx, "append*").Result()
	if err = errors.Join(err, failure); err == nil && (!flushes || settings["appendonly"] != "yes" || settings["appendfsync"] != "always") {
		err = errors.New("both servers must flush each write, as those of `go run ./test/env -postgres -redis -durable` do")
	}
	return err
}

// bytesPerRecord includes the answer and the entries in lists. It needs a server that is otherwise idle.
func bytesPerRecord(ctx context.Context, st *rig.Redis, records int) (int, error) {
	to, err := newEndpoint(st, -1)
	if err != nil {
		return 0, err
	}
	usedAfter := func(requests int) (int, error) {
		var senders errgroup.Group
		senders.SetLimit(len(tenants))
		for range requests {
			senders.Go(func() error {
				_, err := to.fresh(ctx, "")
				return err
			})
		}
		if err := senders.Wait(); err != nil {
			return 0, err
		}
		info := st.Client.InfoMap(ctx, "memory")
		used, err := strconv.Atoi(info.Item("Memory", "used_memory"))
		return used, errors.Join(info.Err(), err)
	}
	before, err := usedAfter(100) // which load the scripts, and open the connections
	if err != nil {
		return 0, err
	}
	after, err := usedAfter(records)
	return (after - before) / records, err
}
