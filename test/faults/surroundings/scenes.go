package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/trouble"
)

// scene is something that misbehaves.
type scene struct {
	name, what string
	broker     string
	replica    bool                          // of Postgres, which waits for it at COMMIT
	trouble    func(s *shop) trouble.Trouble // nil for a restore
}

var scenes = slices.Concat(databases(), ofBroker(brokers.Kafka, "Kafka"), ofBroker(brokers.NATS, "NATS"), ofBroker(brokers.RabbitMQ, "RabbitMQ"), restores)

// databases are the scenes in which Postgres misbehaves.
func databases() []scene {
	of := func(what func(p *trouble.Postgres) trouble.Trouble) func(*shop) trouble.Trouble {
		return func(s *shop) trouble.Trouble { return what(s.postgres) }
	}
	return []scene{
		{"failover", "Postgres dies; its replica takes over", brokers.NATS, true, of((*trouble.Postgres).FailsOver)},
		{"frozen", "Postgres freezes; its replica takes over", brokers.NATS, true, of((*trouble.Postgres).Freezes)},
		{"login", "Postgres lets the role not log in", brokers.NATS, false, of((*trouble.Postgres).LetsNobodyIn)},
		{"password", "the password of the role is changed", brokers.NATS, false, of((*trouble.Postgres).ChangesThePassword)},
		{"grants", "grants are taken back", brokers.NATS, false, of((*trouble.Postgres).TakesGrantsBack)},
		{"readonly", "Postgres only reads", brokers.NATS, false, of((*trouble.Postgres).OnlyReads)},
		{"locked", "tables are locked, as by VACUUM FULL", brokers.NATS, false, of((*trouble.Postgres).LocksTables)},
		{"connections", "others take all connections", brokers.NATS, false, of((*trouble.Postgres).HasNoConnectionLeft)},
		{"ahead", "the clock of Postgres is 60 days ahead", brokers.NATS, false, func(s *shop) trouble.Trouble { return s.postgres.HasAWrongClock(60 * 24 * time.Hour) }},
		{"behind", "the clock of Postgres is a day behind", brokers.NATS, false, func(s *shop) trouble.Trouble { return s.postgres.HasAWrongClock(-24 * time.Hour) }},
	}
}

// ofBroker are the scenes in which a broker misbehaves.
func ofBroker(broker, title string) []scene {
	all := []scene{
		{broker, title + " goes down, and is started again", broker, false, func(s *shop) trouble.Trouble { return s.server.Dies() }},
		{"password-" + broker, title + " has another password", broker, false, func(s *shop) trouble.Trouble { return s.server.ChangesThePassword() }},
		{"rights-" + broker, title + " forbids the events' topic", broker, false, func(s *shop) trouble.Trouble { return s.server.Forbids(events) }},
	}
	if broker == brokers.Kafka {
		return all
	}
	return append(all, scene{"full-" + broker, title + " has no room for events", broker, false, func(s *shop) trouble.Trouble { return s.server.IsFull(events) }})
}

// patience is how long a shop may take for what a machine that has time does in seconds.
const patience = 3 * time.Minute

// play has orders handled while something misbehaves, and counts.
func (one scene) play(ctx context.Context, s settings) (found result, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience+s.Lasts, fmt.Errorf("it takes more than %v", patience))
	defer cancel()
	if one.name == wholeRestore {
		return playProcedure(ctx)
	}
	if one.trouble == nil {
		return playRestore(ctx, one.name == lateRestore)
	}
	at, err := openShop(ctx, one, s)
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, at.close()) }()
	if err := until(ctx, func() (bool, error) { return at.handledSince(ctx, s.Rate) }); err != nil { // it is well first
		return found, fmt.Errorf("before the trouble: %w", err)
	}
	at.restarts.Store(0)
	end, err := one.trouble(at)(ctx)
	if err != nil {
		return found, fmt.Errorf("begin: %w", err)
	}
	time.Sleep(s.Lasts)
	if err := end(ctx); err != nil {
		return found, fmt.Errorf("end: %w", err)
	}
	over, next := time.Now(), at.ordered()
	if err := until(ctx, func() (bool, error) { return at.handledSince(ctx, next) }); err != nil {
		return found, fmt.Errorf("after the trouble: %w", err)
	}
	found.back = time.Since(over)
	if at.restarts.Load() > 0 {
		return found, errors.New("a service has ended, instead of going on by itself")
	}
	return found, at.count(ctx, &found)
}
