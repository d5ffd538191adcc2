package db

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/store"
)

// readDefaults reads the connection's default transaction settings, and looks for functions that set the role.
// readServer also identifies the server.
const readDefaults = `
SELECT current_setting('default_transaction_isolation') = 'read committed' AND current_setting('synchronous_commit') <> 'off',
       (1000 * extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval))::bigint,
       EXISTS (SELECT FROM pg_proc WHERE oid >= 16384 AND prosrc ~* $$set\s+(session\s+)?role|set_config\s*\(\s*'role'|execute[^;]*\mrole\M|session[\s_]+authorization$$)`

const readServer = readDefaults + `,` + readTimeline

// Defaults holds the session settings that a transaction need not set. They are read in a separate round trip before a
// connection's first claim, and cached with it: each setting would add 1 to 2 percent to a claim's transaction.
//
// They are read again after a handler's SET, and after a minute to catch other changes, such as a
// server reload. Until then a handler may run with the changed setting, but claims remain correct.
type Defaults struct {
	isUsual       bool  // READ COMMITTED, and a COMMIT waits for the disk
	idleMillis    int64 // 0: no limit
	RoleFunctions bool  // a function of the database may change the session's role
	readAt        time.Time
}

const (
	defaultsKey = "oncebox.defaults"
	defaultsAge = time.Minute
)

// KnownDefaults returns the cached defaults, and whether they are younger than defaultsAge.
func KnownDefaults(conn *pgx.Conn) (Defaults, bool) {
	found, known := conn.PgConn().CustomData()[defaultsKey].(Defaults)
	return found, known && time.Since(found.readAt) < defaultsAge
}

// LastDefaults returns the cached defaults, however old they are.
func LastDefaults(conn *pgx.Conn) Defaults {
	found, _ := conn.PgConn().CustomData()[defaultsKey].(Defaults)
	return found
}

// DefaultsOf returns the defaults of a connection, and reads them if necessary. It also refuses a connection to an old primary; see timelines.
func (s PgxSource) DefaultsOf(ctx context.Context, conn *pgx.Conn) (Defaults, error) {
	if found, known := KnownDefaults(conn); known {
		return found, nil
	}
	kept := conn.PgConn().CustomData()
	read, at := Defaults{readAt: time.Now()}, timeline{}
	err := errNotAsked
	if !s.seen.unanswered.Load() {
		err = conn.QueryRow(ctx, readServer).Scan(&read.isUsual, &read.idleMillis, &read.RoleFunctions, &at.cluster, &at.number)
	}
	if errors.Is(err, errNotAsked) || Refused(err) {
		asked := err
		if err = conn.QueryRow(ctx, readDefaults).Scan(&read.isUsual, &read.idleMillis, &read.RoleFunctions); err == nil {
			s.seen.notAnswered(asked)
		}
	}
	if err == nil {
		s.seen.surveyed.Do(func() { s.seen.survey(ctx, s.pool.Config(), conn.Config()) })
		err = s.seen.meet(at)
	}
	if err == nil {
		kept[defaultsKey] = read
	}
	return read, err
}

// ForgetDefaults makes the next claim on conn read them again, when a statement with this
// tag may have changed them.
func ForgetDefaults(conn *pgx.Conn, tag pgconn.CommandTag) {
	switch tag.String() {
	case "SET", "RESET", "DISCARD ALL":
		delete(conn.PgConn().CustomData(), defaultsKey)
	}
}

// Suits reports whether the claim can be taken as the session is: durably, in READ COMMITTED, with a
// limit that leaves the handler its time and frees the key at most a second later than asked.
func (d Defaults) Suits(claim store.Claim) bool {
	idle := time.Duration(d.idleMillis) * time.Millisecond
	return d.isUsual && !IsStrict(claim.Isolation) && claim.IdleTimeout > 0 && claim.IdleTimeout <= idle && idle <= claim.IdleTimeout+time.Second
}

// Begin are the options of BEGIN for the claim.
func (d Defaults) Begin(claim store.Claim) pgx.TxOptions {
	if d.Suits(claim) {
		return pgx.TxOptions{}
	}
	return BeginAt(claim.Isolation)
}

// IsStrict reports whether a transaction of this level has one snapshot for all its statements.
func IsStrict(level sql.IsolationLevel) bool { return level > sql.LevelReadCommitted }

// BeginAt returns the options of BEGIN for a claim's level.
func BeginAt(level sql.IsolationLevel) pgx.TxOptions {
	switch {
	case level >= sql.LevelSerializable:
		return pgx.TxOptions{IsoLevel: pgx.Serializable}
	case IsStrict(level):
		return pgx.TxOptions{IsoLevel: pgx.RepeatableRead}
	}
	return pgx.TxOptions{IsoLevel: pgx.ReadCommitted}
}

// readTimeline reads the cluster's identifier and its timeline, which increases with each promotion and
// is NULL on a replica. Timelines are per cluster: pg_upgrade creates a new one and restarts the count.
const readTimeline = `
  (SELECT system_identifier FROM pg_control_system()),
  CASE WHEN NOT pg_is_in_recovery() THEN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END`

type timeline struct{ cluster, number *int64 }

// timelines holds the newest timeline that a store has seen in each cluster. An old primary restarted
// beside the new one accepts writes that are later discarded, and lacks the claims made since. Fencing
// it is the cluster's job, but a store that has seen the new primary also refuses the old one.
type timelines struct {
	unanswered atomic.Bool // the server does not let this role ask
	surveyed   sync.Once

	mu     sync.Mutex // guards the rest
	newest map[int64]int64
}

var (
	errNotAsked   = errors.New("timeline was not asked for")
	errOldPrimary = errors.New("server is an old primary that is back beside the one that has taken over: stop it, or what is written to it will be lost")
)

// meet notes a timeline, and refuses one that is older than another of its cluster.
func (t *timelines) meet(at timeline) error {
	if at.cluster == nil || at.number == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if newest := t.newest[*at.cluster]; *at.number < newest {
		return fmt.Errorf("%w (its timeline is %d, the newest is %d)", errOldPrimary, *at.number, newest)
	}
	if t.newest == nil {
		t.newest = make(map[int64]int64)
	}
	t.newest[*at.cluster] = *at.number
	return nil
}

// notAnswered stops querying the timeline after an error that is not transient. Managed servers may
// forbid the query, and would log each refusal.
func (t *timelines) notAnswered(err error) {
	for _, class := range []string{"40", "53", "57"} {
		if strings.HasPrefix(SQLState(err), class) {
			return
		}
	}
	t.unanswered.Store(true)
}
