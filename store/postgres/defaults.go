package postgres

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/store"
)

// readDefaults reads the connection's default transaction settings, and looks for functions that set the role.
// readServer also identifies the server.
const readDefaults = `
SELECT current_setting('default_transaction_isolation') = 'read committed',
       (1000 * extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval))::bigint,
       EXISTS (SELECT FROM pg_proc WHERE oid >= 16384 AND prosrc ~* $$set\s+(session\s+)?role|set_config\s*\(\s*'role'|execute[^;]*\mrole\M$$)`

const readServer = readDefaults + `,` + readTimeline

// defaults holds the session settings that a transaction need not set. They are read in a separate round trip before a
// connection's first claim, and cached with it: each setting would add 1 to 2 percent to a claim's transaction.
//
// They are read again after a handler's SET, and after a minute to catch other changes, such as a
// server reload. Until then a handler may run with the changed setting, but claims remain correct.
type defaults struct {
	readCommitted bool
	idleMillis    int64 // 0: no limit
	roleFunctions bool  // a function of the database may change the session's role
	readAt        time.Time
}

const (
	defaultsKey = "oncebox.defaults"
	defaultsAge = time.Minute
)

// knownDefaults returns the cached defaults, and whether they are younger than defaultsAge.
func knownDefaults(conn *pgx.Conn) (defaults, bool) {
	found, known := conn.PgConn().CustomData()[defaultsKey].(defaults)
	return found, known && time.Since(found.readAt) < defaultsAge
}

// lastDefaults returns the cached defaults, however old they are.
func lastDefaults(conn *pgx.Conn) defaults {
	found, _ := conn.PgConn().CustomData()[defaultsKey].(defaults)
	return found
}

// defaultsOf returns the defaults of a connection, and reads them if necessary. It also refuses a connection to an old primary; see timelines.
func (s pgxSource) defaultsOf(ctx context.Context, conn *pgx.Conn) (defaults, error) {
	if found, known := knownDefaults(conn); known {
		return found, nil
	}
	kept := conn.PgConn().CustomData()
	read, at := defaults{readAt: time.Now()}, timeline{}
	err := errNotAsked
	if !s.seen.unanswered.Load() {
		err = conn.QueryRow(ctx, readServer).Scan(&read.readCommitted, &read.idleMillis, &read.roleFunctions, &at.cluster, &at.number)
	}
	if err == errNotAsked || refused(err) {
		asked := err
		if err = conn.QueryRow(ctx, readDefaults).Scan(&read.readCommitted, &read.idleMillis, &read.roleFunctions); err == nil {
			s.seen.notAnswered(asked)
		}
	}
	if err == nil {
		err = s.seen.meet(at)
	}
	if err == nil {
		kept[defaultsKey] = read
	}
	return read, err
}

// forgetDefaults makes the next claim on conn read them again, when a statement with this
// tag may have changed them.
func forgetDefaults(conn *pgx.Conn, tag pgconn.CommandTag) {
	switch tag.String() {
	case "SET", "RESET", "DISCARD ALL":
		delete(conn.PgConn().CustomData(), defaultsKey)
	}
}

// suits reports whether the claim can be taken as the session is: in READ COMMITTED, with a
// limit that leaves the handler its time and frees the key not much later than asked.
func (d defaults) suits(claim store.Claim) bool {
	idle := time.Duration(d.idleMillis) * time.Millisecond
	return d.readCommitted && claim.IdleTimeout > 0 && claim.IdleTimeout <= idle && idle <= 2*claim.IdleTimeout
}

// begin are the options of BEGIN for the claim.
func (d defaults) begin(claim store.Claim) pgx.TxOptions {
	if d.suits(claim) {
		return pgx.TxOptions{}
	}
	return pgx.TxOptions{IsoLevel: pgx.ReadCommitted}
}
