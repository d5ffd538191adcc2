package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// shop is a schema and two topics, which begin with its name.
type shop struct {
	name   string
	pool   *pgxpool.Pool
	broker brokers.Broker
	orders int
	keyset string // of the processes that are started next; empty for none
}

func open(ctx context.Context, name, program string) (*shop, error) {
	at := brokers.Environment()
	broker, err := brokers.Open(ctx, brokers.NATS, at)
	if err != nil {
		return nil, err
	}
	s := &shop{name: name, broker: broker}
	if s.pool, err = pgxpool.New(ctx, at.Postgres); err != nil {
		return nil, errors.New("ONCEBOX_POSTGRES_DSN can't be parsed") // the error would show it
	}
	for _, topic := range []string{"_orders", "_events"} {
		if err := broker.Make(ctx, name+topic); err != nil {
			return nil, fmt.Errorf("make topic: %w", err)
		}
	}
	if err := s.run(ctx, program, "migrate"); err != nil {
		return nil, err
	}
	_, err = s.pool.Exec(ctx, `CREATE TABLE `+name+`.invoice (number bigint)`)
	return s, err
}

func (s *shop) close(ctx context.Context) error {
	defer s.pool.Close()
	defer s.broker.Close()
	_, err := s.pool.Exec(ctx, `DROP SCHEMA `+s.name+` CASCADE`)
	return errors.Join(err, s.broker.Remove(ctx, s.name+"_orders"), s.broker.Remove(ctx, s.name+"_events"))
}

func (s *shop) command(program string, arguments ...string) *exec.Cmd {
	one := child.Command(context.Background(), program, "UPGRADE_NAME="+s.name, sealed.DefaultVariable+"="+s.keyset)
	one.Args = append(one.Args, arguments...)
	return one
}

func (s *shop) run(_ context.Context, program string, arguments ...string) error {
	return s.command(program, arguments...).Run()
}

func (s *shop) start(program string) (*child.Process, error) { return child.Start(s.command(program)) }

// settle waits until nothing is on its way.
func (s *shop) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		found, err := s.count(ctx)
		if err != nil || found.lost == 0 {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return nil // it is counted once more
		}
	}
}

// books is what has become of the orders.
type books struct {
	orders, lost, doubled, buried int
	// ciphertext counts events at the broker that name no order, and keys those with which the outbox was encrypted.
	ciphertext, keys int
}

func (b books) String() string {
	return fmt.Sprintf("RESULT orders=%d lost=%d doubled=%d buried=%d ciphertext=%d keys=%d", b.orders, b.lost, b.doubled, b.buried, b.ciphertext, b.keys)
}

// count counts invoices and events that are missing or too many, and what was given up.
func (s *shop) count(ctx context.Context) (found books, err error) {
	found.orders = s.orders
	var rows, orders int
	if err := s.pool.QueryRow(ctx, `SELECT count(*), count(DISTINCT number) FROM `+s.name+`.invoice`).Scan(&rows, &orders); err != nil {
		return found, err
	}
	st, err := postgres.New(s.pool, postgres.Config{Schema: s.name})
	if err != nil {
		return found, err
	}
	letters, err := st.Letters(ctx, "billing", 1000)
	if err != nil {
		return found, err
	}
	state, err := st.State(ctx)
	if err != nil {
		return found, err
	}
	events, err := s.broker.Read(ctx, s.name+"_events")
	if err != nil {
		return found, err
	}
	told := make(map[string]bool)
	for _, one := range events {
		told[string(one)] = true
		if _, err := strconv.Atoi(string(one)); err != nil {
			found.ciphertext++
		}
	}
	const countKeys = `SELECT count(DISTINCT substring(payload FOR 5)) FROM %s.outbox WHERE jsonb_typeof(headers) <> 'object'`
	if err := s.pool.QueryRow(ctx, fmt.Sprintf(countKeys, s.name)).Scan(&found.keys); err != nil {
		return found, err
	}
	found.lost = s.orders - orders + s.orders - len(told)
	found.doubled = rows - orders + len(events) - len(told)
	found.buried = len(letters) + int(state.Dead)
	return found, nil
}
