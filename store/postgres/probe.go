package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/admin"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

var _ store.Probing = (*Store)(nil)

const tooManyConnections = "53300" // SQLSTATE

// probeWait is how long a probe waits for a connection of the pool.
const probeWait = 100 * time.Millisecond

// Probe checks that the store is usable; see [store.Probing]. If the pool has no free connection, it
// opens a temporary one.
func (s *Store) Probe(ctx context.Context) error {
	err := s.probe(ctx)
	if db.SQLState(err) == tooManyConnections && s.pool.Stat().AcquiredConns() > 0 { // the open connections still work
		return nil
	}
	return db.Unanswered("probe", s.db.Explain(err))
}

func (s *Store) probe(ctx context.Context) error {
	ask := func(on db.PgxQuerier, conn *pgx.Conn) error {
		if _, err := s.from.DefaultsOf(ctx, conn); err != nil { // detects an old primary
			return err
		}
		return admin.Probe(ctx, &s.adminPart, db.PgxSession{On: on})
	}
	waiting, cancel := context.WithTimeout(ctx, probeWait)
	pooled, err := s.pool.Acquire(waiting)
	cancel()
	if err == nil {
		defer pooled.Release()
		return ask(pooled, pooled.Conn())
	}
	config := s.pool.Config()
	if config.BeforeConnect != nil { // it may have the password
		if err := config.BeforeConnect(ctx, config.ConnConfig); err != nil {
			return err
		}
	}
	own, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return err
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeWait)
		defer cancel()
		_ = own.Close(closing)
	}()
	if config.AfterConnect != nil { // it may take a role
		if err := config.AfterConnect(ctx, own); err != nil {
			return err
		}
	}
	return ask(own, own)
}
