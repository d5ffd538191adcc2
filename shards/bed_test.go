package shards_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/shards"
)

// patience is how long a test waits for a fact: only what hangs takes that long, even on a busy machine.
const patience = 2 * time.Minute

// shop is databases on servers of their own, and the topics of their islands.
type shop struct {
	t    *testing.T
	js   jetstream.JetStream
	list string // file with the databases
	all  map[string]*branch
}

// branch is one database.
type branch struct {
	name, address string
	server        *embedpg.Server
	sent          atomic.Int64
	begun, ended  atomic.Int64 // programs
}

func openShop(t *testing.T, names ...string) *shop {
	t.Helper()
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"))
	require.NoError(t, err, "ONCEBOX_NATS_URL names a NATS server, as `make test` sets it")
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	s := &shop{t: t, js: js, list: filepath.Join(t.TempDir(), "databases"), all: make(map[string]*branch)}
	var opening sync.WaitGroup
	for _, name := range names {
		one := &branch{name: name + "-" + strings.ToLower(rand.Text()[:8])}
		s.all[name] = one
		opening.Go(func() { s.open(one) })
	}
	opening.Wait()
	require.False(t, t.Failed())
	t.Setenv("SHOP_DATABASES", s.list)
	return s
}

// open starts a server with the tables, and makes the streams of its island.
func (s *shop) open(one *branch) {
	fail := func(err error) bool {
		if err != nil {
			s.t.Errorf("open %s: %v", one.name, err)
		}
		return err != nil
	}
	server, err := embedpg.Start(s.t.Context(), embedpg.Config{Own: true})
	if fail(err) {
		return
	}
	s.t.Cleanup(server.Stop)
	one.server = server
	address, err := url.Parse(server.DSN)
	if fail(err) {
		return
	}
	address.User = url.UserPassword("postgres", "secret")
	one.address = address.String()
	conn, err := pgx.Connect(s.t.Context(), one.address)
	if fail(err) {
		return
	}
	defer conn.Close(s.t.Context())
	if fail(migrations.Up(s.t.Context(), conn, migrations.Options{})) {
		return
	}
	if _, err := conn.Exec(s.t.Context(), `CREATE TABLE invoice (order_id text NOT NULL)`); fail(err) {
		return
	}
	for _, topic := range []string{"orders", "invoices"} {
		stream := topic + "-" + one.name
		_, err := s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: stream, Subjects: []string{stream}, Storage: jetstream.MemoryStorage})
		if fail(err) {
			return
		}
		s.t.Cleanup(func() { _ = s.js.DeleteStream(context.WithoutCancel(s.t.Context()), stream) })
	}
}

// write lists databases, as who adds and removes tenants does.
func (s *shop) write(names ...string) {
	s.t.Helper()
	text := "# tenants\n"
	for _, name := range names {
		text += s.all[name].name + "=" + s.all[name].address + "\n"
	}
	require.NoError(s.t, os.WriteFile(s.list+".new", []byte(text), 0o600))
	require.NoError(s.t, os.Rename(s.list+".new", s.list))
}

// run is the program of an island, which notes when it begins and ends.
func (s *shop) run(ctx context.Context, db shards.Database) error {
	for _, one := range s.all {
		if one.name == db.Name {
			one.begun.Add(1)
			defer one.ended.Add(1)
		}
	}
	return one(ctx, db)
}

// produce sends orders to an island, each of them twice, until ctx ends.
func (s *shop) produce(ctx context.Context, name string, every time.Duration) {
	to := s.all[name]
	tick := time.NewTicker(every)
	defer tick.Stop()
	for ctx.Err() == nil {
		order := &natsgo.Msg{Subject: "orders-" + to.name, Header: natsgo.Header{"order_id": {fmt.Sprint(to.sent.Load())}}, Data: []byte(`{}`)}
		for range 2 {
			if _, err := s.js.PublishMsg(context.WithoutCancel(ctx), order); err != nil {
				s.t.Errorf("send order: %v", err)
				return
			}
		}
		to.sent.Add(1)
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// billed is how many invoices there are, and for how many orders; -1 while the database is away.
func (s *shop) billed(name string) (invoices, orders int64) {
	conn, err := pgx.Connect(s.t.Context(), s.all[name].address)
	if err != nil {
		return -1, -1
	}
	defer conn.Close(s.t.Context())
	if err := conn.QueryRow(s.t.Context(), `SELECT count(*), count(DISTINCT order_id) FROM invoice`).Scan(&invoices, &orders); err != nil {
		return -1, -1
	}
	return invoices, orders
}

// await waits until a database has so many invoices.
func (s *shop) await(name string, invoices int64) {
	s.t.Helper()
	var last int64
	require.Eventually(s.t, func() bool {
		last, _ = s.billed(name)
		return last >= invoices
	}, patience, 100*time.Millisecond, "%s has not billed %d orders", name, invoices)
}
