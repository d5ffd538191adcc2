package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/pgshared/beside"
)

// poolerTimeout is ample for a few round trips, and bounds the wait for a pooler without a spare connection.
const poolerTimeout = 3 * time.Second

// forgetsStatements reports whether connections go through a pooler that does not support named prepared statements.
// It prepares one, then runs it while another client occupies the backend that prepared it. An inconclusive probe
// returns false.
func forgetsStatements(ctx context.Context, pool *pgxpool.Config) bool {
	ctx, cancel := context.WithTimeout(ctx, poolerTimeout)
	defer cancel()
	conn, err := beside.Connect(ctx, pool)
	if err != nil {
		return false
	}
	defer beside.Close(ctx, conn.PgConn())
	first, err := processOf(ctx, conn)
	if err != nil || first == conn.PgConn().PID() { // a pooler reports made-up PIDs to its clients
		return false
	}
	name := "oncebox_doctor_" + rand.Text()
	if _, err := conn.PgConn().Prepare(ctx, name, `SELECT pg_backend_pid()`, nil); err != nil {
		return refusal(err)
	}
	const mostOthers = 4
	for range mostOthers {
		other, err := beside.Connect(ctx, pool)
		if err != nil {
			return false
		}
		defer beside.Close(ctx, other.PgConn())
		if _, err := other.Exec(ctx, `BEGIN`); err != nil {
			return false
		}
		process, err := processOf(ctx, other)
		if err != nil {
			return false
		}
		if process == first {
			defer func() { _, _ = other.Exec(ctx, `DEALLOCATE `+name) }() // fails if the pooler tracks statements
			break
		}
	}
	return refusal(conn.PgConn().ExecPrepared(ctx, name, nil, nil, nil).Read().Err)
}

func processOf(ctx context.Context, conn *pgx.Conn) (process uint32, err error) {
	var number int64
	err = conn.QueryRow(ctx, `SELECT pg_backend_pid()::bigint`, pgx.QueryExecModeExec).Scan(&number)
	return uint32(number), err
}

// refusal reports whether err is an error response from the server or the pooler.
func refusal(err error) bool {
	_, is := errors.AsType[*pgconn.PgError](err)
	return is
}
