package trouble

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// between is trouble that some statements begin, and others end.
func (p *Postgres) between(begin, end []string) Trouble {
	return func(ctx context.Context) (func(context.Context) error, error) {
		return func(ctx context.Context) error { return p.do(ctx, end...) }, p.do(ctx, begin...)
	}
}

// endSessions ends those of the services.
const endSessions = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '$role'`

// LetsNobodyIn is a role that may not log in, as when an account is locked.
func (p *Postgres) LetsNobodyIn() Trouble {
	return p.between([]string{`ALTER ROLE $role NOLOGIN`, endSessions}, []string{`ALTER ROLE $role LOGIN`})
}

// ChangesThePassword is a rotation that the services hear of late.
func (p *Postgres) ChangesThePassword() Trouble {
	return func(ctx context.Context) (func(context.Context) error, error) {
		password := fmt.Sprint("rotated", time.Now().UnixNano())
		return func(context.Context) error { return p.tell(password) }, p.do(ctx, `ALTER ROLE $role PASSWORD '`+password+`'`, endSessions)
	}
}

// TakesGrantsBack is what a deployment of rights does that forgets a service.
func (p *Postgres) TakesGrantsBack() Trouble {
	return p.between(
		[]string{`REVOKE INSERT ON oncebox.inbox FROM $role`, `REVOKE USAGE ON SEQUENCE oncebox.outbox_id FROM $role`, `REVOKE SELECT ON oncebox.outbox FROM $role`},
		[]string{`GRANT INSERT ON oncebox.inbox TO $role`, `GRANT USAGE ON SEQUENCE oncebox.outbox_id TO $role`, `GRANT SELECT ON oncebox.outbox TO $role`})
}

// LocksTables is a change of tables, or a VACUUM FULL.
func (p *Postgres) LocksTables() Trouble {
	return func(ctx context.Context) (func(context.Context) error, error) {
		conn, err := pgx.Connect(ctx, p.server.DSN)
		if err != nil {
			return nil, err
		}
		for _, sql := range []string{`BEGIN`, `LOCK TABLE oncebox.inbox, oncebox.outbox`} {
			if _, err := conn.Exec(ctx, sql); err != nil {
				return nil, errors.Join(err, conn.Close(ctx))
			}
		}
		return conn.Close, nil
	}
}

// HasNoConnectionLeft is another program that takes all there are, but for those that Postgres reserves.
func (p *Postgres) HasNoConnectionLeft() Trouble {
	return func(ctx context.Context) (func(context.Context) error, error) {
		var taken []*pgx.Conn
		free := func(ctx context.Context) (err error) {
			for _, one := range taken {
				err = errors.Join(err, one.Close(ctx))
			}
			return err
		}
		config, err := pgx.ParseConfig(p.server.DSN)
		if err != nil {
			return nil, err
		}
		config.User = "glutton"
		if err := p.do(ctx, `CREATE ROLE glutton LOGIN`); err != nil {
			return nil, err
		}
		for ctx.Err() == nil {
			if err = p.do(ctx, endSessions); err != nil {
				break
			}
			before := len(taken)
			for one, refused := pgx.ConnectConfig(ctx, config); refused == nil; one, refused = pgx.ConnectConfig(ctx, config) {
				taken = append(taken, one)
			}
			if before > 0 && before == len(taken) { // the services have got none back
				return free, nil
			}
		}
		return nil, errors.Join(err, context.Cause(ctx), free(context.WithoutCancel(ctx)))
	}
}

// OnlyReads is a server that takes no writes for a while, also on connections that are open, as one whose disk is
// nearly full, or that is about to hand over.
func (p *Postgres) OnlyReads() Trouble {
	return p.between(
		[]string{`ALTER SYSTEM SET default_transaction_read_only = on`, reload},
		[]string{`ALTER SYSTEM RESET default_transaction_read_only`, reload})
}

// HasReplica reports whether one can take over.
func (p *Postgres) HasReplica() bool { return p.replica != nil }

// FailsOver ends the primary; the replica takes over at the end.
func (p *Postgres) FailsOver() Trouble {
	return func(context.Context) (func(context.Context) error, error) {
		p.server.Stop()
		return p.takeOver, nil
	}
}

// takeOver has the replica write.
func (p *Postgres) takeOver(ctx context.Context) error {
	p.server, p.replica = p.replica, nil
	return p.server.Promote(ctx)
}

// Freezes stops all processes of the primary: its connections stay open, and nobody answers. The replica takes
// over at the end, and the frozen machine stays silent.
func (p *Postgres) Freezes() Trouble {
	return func(ctx context.Context) (func(context.Context) error, error) {
		all, err := p.processes(ctx)
		if err != nil {
			return nil, err
		}
		p.close = append(p.close, func() { _ = signal(all, syscall.SIGCONT) }) // so that it can be stopped
		return p.takeOver, signal(all, syscall.SIGSTOP)
	}
}

// HasAWrongClock is one that is ahead, or behind if by is negative, as after a restart without the time of the
// network. It is the clock that the store asks.
func (p *Postgres) HasAWrongClock(by time.Duration) Trouble {
	return func(ctx context.Context) (func(context.Context) error, error) {
		conn, err := pgx.Connect(ctx, p.server.DSN)
		if err != nil {
			return nil, err
		}
		defer conn.Close(ctx)
		var right string
		if err := conn.QueryRow(ctx, `SELECT pg_get_functiondef('oncebox.clock'::regproc)`).Scan(&right); err != nil {
			return nil, err
		}
		_, err = conn.Exec(ctx, fmt.Sprintf(`CREATE OR REPLACE FUNCTION oncebox.clock() RETURNS timestamptz LANGUAGE sql VOLATILE
AS 'SELECT pg_catalog.clock_timestamp() + make_interval(secs => %d)'`, by/time.Second))
		return func(ctx context.Context) error { return p.do(ctx, right) }, err
	}
}

// processes are those of the server, the first one first.
func (p *Postgres) processes(ctx context.Context) ([]int, error) {
	conn, err := pgx.Connect(ctx, p.server.DSN)
	if err != nil {
		return nil, err
	}
	var all []int
	err = conn.QueryRow(ctx, `SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)::int || array(SELECT pid FROM pg_stat_activity)`).Scan(&all)
	return all, errors.Join(err, conn.Close(ctx))
}

func signal(processes []int, what syscall.Signal) (err error) {
	for _, id := range processes {
		if failed := syscall.Kill(id, what); !errors.Is(failed, syscall.ESRCH) {
			err = errors.Join(err, failed)
		}
	}
	return err
}
