package consumertest

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
)

// prepareFunc makes a service's tables.
type prepareFunc = func(ctx context.Context, conn *pgx.Conn) error

// owner identifies this test binary on a server. Its databases are named after it, and it holds a lock
// while it runs, so that other binaries can detect unused databases.
type owner struct {
	prefix string
	lock   *pgx.Conn // never closed: it ends with the process
	number atomic.Int64
}

// template is a database that others are copies of.
type template struct {
	prepare prepareFunc // keeps its address from being reused
	once    sync.Once
	name    string
	err     error
}

// templateOf identifies a template by the closure, including its captured variables, not just by its code.
type templateOf struct {
	dsn     string
	prepare unsafe.Pointer
}

var (
	owners = struct {
		sync.Mutex
		of map[string]*owner // by the server's address
	}{of: make(map[string]*owner)}
	templates sync.Map // of *template, by templateOf
)

// copied is a database that was made for a test.
type copied struct{ name, dsn string }

// copyFor makes a database with the tables of oncebox and those of prepare.
func copyFor(ctx context.Context, dsn string, prepare prepareFunc) (copied, error) {
	own, err := ownerOn(ctx, dsn)
	if err != nil {
		return copied{}, err
	}
	found, _ := templates.LoadOrStore(templateOf{dsn, *(*unsafe.Pointer)(unsafe.Pointer(&prepare))}, &template{prepare: prepare})
	from, _ := found.(*template)
	from.once.Do(func() { from.name, from.err = own.newTemplate(ctx, dsn, prepare) })
	if from.err != nil {
		return copied{}, from.err
	}
	made := copied{name: own.newName()}
	if err := run(ctx, dsn, `CREATE DATABASE `+made.name+` TEMPLATE `+from.name); err != nil {
		return copied{}, fmt.Errorf("make a database: %w", err)
	}
	made.dsn, err = inDatabase(dsn, made.name)
	return made, err
}

// ownerOn returns this binary's owner on a server. The first call drops databases left by dead binaries.
func ownerOn(ctx context.Context, dsn string) (*owner, error) {
	owners.Lock()
	defer owners.Unlock()
	if found := owners.of[dsn]; found != nil {
		return found, nil
	}
	conn, err := connect(ctx, dsn)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", DSNVariable, err)
	}
	own := &owner{lock: conn}
	if err := sweep(ctx, conn); err != nil {
		return nil, errors.Join(fmt.Errorf("drop what dead tests have left: %w", err), conn.Close(ctx))
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	if err := conn.QueryRow(ctx, takeName, int64(binary.BigEndian.Uint64(random[:])>>1)).Scan(&own.prefix); err != nil {
		return nil, errors.Join(fmt.Errorf("lock: %w", err), conn.Close(ctx))
	}
	owners.of[dsn] = own
	return own, nil
}

// takeName takes the lock of a program. Each database has advisory locks of its own, so the name says in which
// one to look.
const takeName = `
SELECT 'consumertest_' || oid || '_' || $1::bigint || '_'
FROM pg_database, pg_advisory_lock($1)
WHERE datname = current_database()`

func (o *owner) newName() string { return fmt.Sprint(o.prefix, o.number.Add(1)) }

// newTemplate creates a template and then disallows connections, which would prevent copying it.
func (o *owner) newTemplate(ctx context.Context, dsn string, prepare prepareFunc) (string, error) {
	name := o.newName()
	// template0 allows no connections either.
	if err := run(ctx, dsn, `CREATE DATABASE `+name+` TEMPLATE template0`); err != nil {
		return "", fmt.Errorf("make a database: %w", err)
	}
	inside, err := inDatabase(dsn, name)
	if err != nil {
		return "", err
	}
	if prepare != nil {
		if err := within(ctx, inside, prepare); err != nil {
			return "", fmt.Errorf("prepare: %w", err)
		}
	}
	if err := within(ctx, inside, makeTables); err != nil {
		return "", err
	}
	return name, run(ctx, dsn,
		`ALTER DATABASE `+name+` ALLOW_CONNECTIONS false`,
		// Those that prepare has left open. Others are the server's own, which it ends itself. A group role may not end those of its login.
		`SELECT set_config('role', 'none', true), pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = session_user AND datname = '`+name+`'`)
}

// makeTables makes those of oncebox, unless the service's own migrations have.
func makeTables(ctx context.Context, conn *pgx.Conn) error {
	var made bool
	if err := conn.QueryRow(ctx, `SELECT to_regclass('oncebox.inbox') IS NOT NULL`).Scan(&made); err != nil || made {
		return err
	}
	return migrations.Up(ctx, conn, migrations.Options{})
}

// leftovers lists, newest first, the databases of test binaries that took their lock in the current
// database, except those with open connections.
const leftovers = `
SELECT datname, split_part(datname, '_', 3)::bigint AS key
FROM pg_database
WHERE datname ~ ('^consumertest_' || (SELECT oid FROM pg_database WHERE datname = current_database()) || '_[0-9]+_[0-9]+$')
  AND NOT EXISTS (SELECT FROM pg_stat_activity AS activity WHERE activity.datname = pg_database.datname)
ORDER BY oid DESC`

// A starting binary drops more than the single template that most leave behind, but limits the time: each
// drop takes a checkpoint.
const (
	dropAtLeast  = 2
	dropNoLonger = time.Second
)

// sweep drops databases of programs that don't live any more.
func sweep(ctx context.Context, conn *pgx.Conn) error {
	rows, err := conn.Query(ctx, leftovers)
	if err != nil {
		return err
	}
	type leftover struct {
		Name string
		Key  int64
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByPos[leftover])
	if err != nil {
		return err
	}
	began, dropped := time.Now(), 0
	for _, one := range found {
		if dropped >= dropAtLeast && time.Since(began) > dropNoLonger {
			break
		}
		var dead bool
		if err := conn.QueryRow(ctx, `SELECT pg_try_advisory_lock($1)`, one.Key).Scan(&dead); err != nil {
			return err
		}
		if !dead {
			continue
		}
		_, _ = conn.Exec(ctx, `DROP DATABASE IF EXISTS `+one.Name) // or another role's, or in use again
		dropped++
		if _, err := conn.Exec(ctx, `SELECT pg_advisory_unlock($1)`, one.Key); err != nil {
			return err
		}
	}
	return nil
}

func drop(ctx context.Context, dsn, name string) error {
	return run(ctx, dsn, `DROP DATABASE IF EXISTS `+name+` WITH (FORCE)`)
}

// run runs statements on a connection of its own.
func run(ctx context.Context, dsn string, statements ...string) error {
	return within(ctx, dsn, func(ctx context.Context, conn *pgx.Conn) error {
		for _, one := range statements {
			if _, err := conn.Exec(ctx, one); err != nil {
				return err
			}
		}
		return nil
	})
}

// within works on a connection of its own.
func within(ctx context.Context, dsn string, work prepareFunc) error {
	conn, err := connect(ctx, dsn)
	if err != nil {
		return err
	}
	return errors.Join(work(ctx, conn), conn.Close(ctx))
}

// connect also accepts a DSN with pool settings, which a server would reject.
func connect(ctx context.Context, dsn string) (*pgx.Conn, error) {
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	return pgx.ConnectConfig(ctx, config.ConnConfig)
}

// inDatabase is the address of another database on the same server.
func inDatabase(dsn, database string) (string, error) {
	if !strings.Contains(dsn, "://") {
		return dsn + ` dbname=` + database, nil // the last one counts
	}
	parsed, err := url.Parse(dsn)
	if err != nil {
		return "", fmt.Errorf("%s: is not a URL", DSNVariable) // the error would show it
	}
	parsed.Path = "/" + database
	if query := parsed.Query(); query.Has("dbname") {
		query.Del("dbname")
		parsed.RawQuery = query.Encode()
	}
	return parsed.String(), nil
}
