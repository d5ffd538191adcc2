package embedpg

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// Replica starts a server that follows s by streaming replication, from a copy of what s holds now,
// and that answers queries. s must have been started by this process, see [Config.Own]. It waits at
// COMMIT for its replicas while its synchronous_standby_names is '*' and synchronous_commit is on.
func (s *Server) Replica(ctx context.Context, config Config) (*Server, error) {
	if s.local == nil {
		return nil, errors.New("start replica: this process has not started its primary")
	}
	return startLocal(ctx, s.local.bin, config, func(ctx context.Context, c *cluster) error {
		return c.run(ctx, "pg_basebackup", "-D", c.data(), "-d", s.DSN, "-X", "stream", "-c", "fast", "-R", "--no-sync")
	})
}

// CutOff stops replication into s, like a network partition, and returns once no more data can arrive.
func (s *Server) CutOff(ctx context.Context) error {
	return s.order(ctx, "cut off replica", func(conn *pgx.Conn) error {
		for _, sql := range []string{`ALTER SYSTEM SET primary_conninfo = ''`, `SELECT pg_reload_conf()`} {
			if _, err := conn.Exec(ctx, sql); err != nil {
				return err
			}
		}
		return until(ctx, conn, `SELECT NOT EXISTS (SELECT FROM pg_stat_wal_receiver)`)
	})
}

// CatchUp waits until the replica has all that s has written so far.
func (s *Server) CatchUp(ctx context.Context, replica *Server) error {
	var written string
	if err := s.order(ctx, "ask primary", func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&written)
	}); err != nil {
		return err
	}
	return replica.order(ctx, "wait for replica", func(conn *pgx.Conn) error {
		return until(ctx, conn, `SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn`, written)
	})
}

// Promote makes a replica a server that writes. Its old primary must be gone by then, or out of reach.
func (s *Server) Promote(ctx context.Context) error {
	return s.order(ctx, "promote replica", func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `SELECT pg_promote(wait => true)`)
		if err != nil {
			return err
		}
		return until(ctx, conn, `SELECT NOT pg_is_in_recovery()`)
	})
}

// order runs do on a new connection.
func (s *Server) order(ctx context.Context, doing string, do func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, s.DSN)
	if err != nil {
		return fmt.Errorf("%s: %w", doing, err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if err := do(conn); err != nil {
		return fmt.Errorf("%s: %w", doing, err)
	}
	return nil
}

// until asks until the answer is true, or ctx ends.
func until(ctx context.Context, conn *pgx.Conn, question string, args ...any) error {
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for {
		var is bool
		if err := conn.QueryRow(ctx, question, args...).Scan(&is); err != nil || is {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-again.C:
		}
	}
}
