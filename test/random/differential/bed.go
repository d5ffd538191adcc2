package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/rig"
)

// server is a Postgres with a template for the databases of a run.
type server struct {
	*rig.Server
	role   string
	pooler *pooler
	// sessions is a pooler that lends a whole session, and resets it afterwards. It saves a new server process
	// for each program, which would cost more than the program.
	sessions *pooler
}

// openServer returns a server even with an error, unless dsn is wrong. The caller closes it. A direct one has no poolers.
func openServer(ctx context.Context, dsn string, direct bool) (*server, error) {
	shared, err := rig.NewServer(dsn, "differential")
	if err != nil {
		return nil, err
	}
	s := &server{Server: shared, role: shared.Name + "_tenant"}
	if err := s.CreateRole(ctx, s.role); err != nil {
		return s, err
	}
	err = s.CreateTemplate(ctx, strings.ReplaceAll(tables, "{role}", s.role))
	if err != nil || direct {
		return s, err
	}
	if s.pooler, err = startPooler(ctx, s.Config.ConnConfig, "transaction", 2); err == nil {
		s.sessions, err = startPooler(ctx, s.Config.ConnConfig, "session", 8)
	}
	return s, err
}

func (s *server) close(ctx context.Context) error {
	if s == nil {
		return nil
	}
	s.pooler.stop()
	s.sessions.stop()
	return s.Close(ctx)
}

// operatorConfig is that of the store with which faults are repaired.
var operatorConfig postgres.Config

// bed is a database in which one program runs after another.
type bed struct {
	server   *server
	config   *pgxpool.Config
	pool     *pgxpool.Pool // of the test and the subscribers
	plain    *pgx.Conn     // of the reference
	operator *postgres.Store
}

func (s *server) openBed(ctx context.Context, number int) (b *bed, err error) {
	b = &bed{server: s}
	if b.config, err = s.Copy(ctx, number); err != nil {
		return nil, err
	}
	own := b.config.Copy()
	own.MaxConns = 1
	if b.pool, err = pgxpool.NewWithConfig(ctx, own); err != nil {
		return nil, err
	}
	if b.plain, err = pgx.ConnectConfig(ctx, b.config.ConnConfig); err != nil {
		b.pool.Close()
		return nil, err
	}
	b.operator, err = postgres.New(b.pool, operatorConfig)
	return b, err
}

func (b *bed) close(ctx context.Context) {
	b.pool.Close()
	_ = b.plain.Close(context.WithoutCancel(ctx))
}

func (b *bed) exec(ctx context.Context, statement string, args ...any) error {
	_, err := b.pool.Exec(ctx, statement, args...)
	return err
}

func (b *bed) prepare(ctx context.Context, p program) error {
	for _, one := range p.options {
		if one.up != "" {
			if err := b.exec(ctx, one.up); err != nil {
				return fmt.Errorf("%s: %w", one.name, err)
			}
		}
	}
	return nil
}

var emptyRest = `
DELETE FROM watermill_orders; DELETE FROM watermill_offsets_orders;
DELETE FROM oncebox.inbox; DELETE FROM oncebox.inbox_attempt; DELETE FROM oncebox.dead_letter;
DELETE FROM oncebox.idempotency_store; DELETE FROM oncebox.report;
DELETE FROM oncebox.saga_log; DELETE FROM oncebox.saga_timer; DELETE FROM oncebox.saga;
UPDATE oncebox.consumer SET forgotten = '-infinity' WHERE forgotten > '-infinity'`

const (
	emptyTables = `DELETE FROM line; DELETE FROM seat; DELETE FROM link; DELETE FROM event; DELETE FROM started`
	// emptyOutbox has a parameter so that pgx prepares it: planning it for all partitions takes longer than running it.
	emptyOutbox = `DELETE FROM oncebox.outbox WHERE $1`
)

// tidy removes what a program has left.
func (b *bed) tidy(ctx context.Context, p program) error {
	errs := []error{b.exec(ctx, emptyTables+";"+emptyRest), b.exec(ctx, emptyOutbox, true)}
	for _, one := range slices.Backward(p.options) {
		if one.down != "" {
			errs = append(errs, b.exec(ctx, one.down))
		}
	}
	if p.wiring().pooler {
		errs = append(errs, b.server.pooler.order(ctx, "RECONNECT "+b.config.ConnConfig.Database))
	}
	return errors.Join(errs...)
}

// publishOrders gives all messages the ID of a transaction that is long over, so that subscribers see them at once.
const publishOrders = `
INSERT INTO watermill_orders (uuid, payload, metadata, transaction_id)
SELECT uuid, payload::json, metadata::json, '1' FROM unnest($1::text[], $2::text[], $3::text[]) AS sent (uuid, payload, metadata)`

func (b *bed) publish(ctx context.Context, p plan, orders []order) error {
	var ids, payloads, metadata []string
	for _, one := range orders {
		msg := p.message(one)
		encoded, err := json.Marshal(msg.Metadata)
		if err != nil {
			return err
		}
		ids, payloads, metadata = append(ids, msg.UUID), append(payloads, string(msg.Payload)), append(metadata, string(encoded))
	}
	return b.exec(ctx, publishOrders, ids, payloads, metadata)
}

// groupsDone returns how many consumer groups have acked the last message.
func (b *bed) groupsDone(ctx context.Context) (done int, err error) {
	err = b.pool.QueryRow(ctx, `SELECT count(*) FROM watermill_offsets_orders WHERE offset_acked = (SELECT max("offset") FROM watermill_orders)`).Scan(&done)
	return done, err
}
