package embedpg

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/testing/await"
)

// Replica starts a server that follows s by streaming replication, from a copy of what s holds now,
// and that answers queries. s must have been started by this process, see [Config.Own]. It waits at
// COMMIT for its replicas while its synchronous_standby_names is '*' and synchronous_commit is on.
func (s *Server) Replica(ctx context.Context, config Config) (*Server, error) {
	if s.local == nil {
		return nil, errors.New("start replica: this process has not started its primary")
	}
	return startLocal(ctx, s.local.bin, config, func(ctx context.Context, c *cluster) error {
		return errors.Join(s.order(ctx, "copy primary", func(conn *pgx.Conn) error { return s.backUp(ctx, conn, c) }), c.write("standby.signal", nil))
	})
}

// Snapshot starts a server that writes, from a copy of what s holds now. It keeps the timeline of s, as a copy of a disk does.
func (s *Server) Snapshot(ctx context.Context, config Config) (*Server, error) {
	if s.local == nil {
		return nil, errors.New("start snapshot: this process has not started its original")
	}
	return startLocal(ctx, s.local.bin, config, func(ctx context.Context, c *cluster) error {
		return s.order(ctx, "copy original", func(conn *pgx.Conn) error { return s.backUp(ctx, conn, c) })
	})
}

// backUp does the work of pg_basebackup, which a downloaded server lacks, as "Making a Base Backup Using the Low Level API"
// in the manual of Postgres describes it. The slot keeps the log that the copy needs.
func (s *Server) backUp(ctx context.Context, conn *pgx.Conn, to *cluster) error {
	if _, err := conn.Exec(ctx, `SELECT pg_create_physical_replication_slot('copy', true, true); SELECT pg_backup_start('replica', true)`); err != nil {
		return err
	}
	if err := to.copyFrom(s.local, ".", "pg_wal", "pg_replslot", "postmaster.pid"); err != nil {
		return err
	}
	var label string
	if err := conn.QueryRow(ctx, `SELECT labelfile FROM pg_backup_stop(false)`).Scan(&label); err != nil {
		return err
	}
	settings, err := os.ReadFile(filepath.Join(to.data(), "postgresql.auto.conf"))
	return errors.Join(err, to.copyFrom(s.local, "pg_wal"), to.write("backup_label", []byte(label)),
		to.write("postgresql.auto.conf", fmt.Appendf(settings, "primary_conninfo = '%s'\n", s.DSN)))
}

// copyFrom copies a folder of a running server's data. Of the names in without it copies no content.
func (c *cluster) copyFrom(from *cluster, folder string, without ...string) error {
	data := os.DirFS(from.data())
	return fs.WalkDir(data, folder, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case entry.IsDir():
			path := filepath.Join(c.data(), name)
			if err = errors.Join(os.MkdirAll(path, 0o700), c.own(path)); err == nil && slices.Contains(without, name) {
				return fs.SkipDir
			}
		case !slices.Contains(without, name):
			var content []byte
			if content, err = fs.ReadFile(data, name); err == nil {
				err = c.write(name, content)
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // the server has removed it meanwhile, and the log says so
			return nil
		}
		return err
	})
}

// write makes a file among the data.
func (c *cluster) write(name string, content []byte) error {
	path := filepath.Join(c.data(), name)
	return errors.Join(os.WriteFile(path, content, 0o600), c.own(path))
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
	return await.Until(ctx, 10*time.Millisecond, func() (is bool, err error) {
		err = conn.QueryRow(ctx, question, args...).Scan(&is)
		return is, err
	})
}
