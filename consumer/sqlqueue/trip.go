package sqlqueue

import (
	"context"
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// tripTimeout bounds a round trip to the database, and leaveTimeout does so during shutdown.
const tripTimeout, leaveTimeout = time.Minute, 5 * time.Second

// What a subscription logs when it does not end well.
const (
	stillRunning = "Handler still running when the subscriber stopped; its messages come back"
	notStored    = "Can't store what became of the last messages; they may be redelivered"
)

// Statements that both kinds of tables use.
const (
	// settings makes COMMIT asynchronous: a server crash loses the latest acks, and their messages are redelivered.
	// It also keeps Postgres from replanning each statement, and from scanning a whole table for a few rows, as it
	// would with a plan made while the table was empty.
	settings = `SELECT set_config('synchronous_commit', 'off', true), set_config('plan_cache_mode', 'force_generic_plan', true),
  set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true)`
	// impatient is for the poll of a stream. lock ends it.
	impatient = settings + `, ` + streams.Impatient
	lock      = `SELECT set_config('lock_timeout', NULL, true), pg_advisory_xact_lock($1)`
	giveUp    = `DELETE FROM {reading} WHERE messages = $1 AND reader = $2`
)

// execute runs one statement with the settings of a trip.
func execute(ctx context.Context, pool *pgxpool.Pool, sql string, args ...any) error {
	trip := streams.NewTrip(settings)
	trip.Queue(sql, args...)
	return streams.Commit(ctx, pool, trip)
}

// send commits a trip, and logs its error.
func send(ctx context.Context, pool *pgxpool.Pool, log *subscription.Log, tables names, trip *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, tripTimeout)
	defer cancel()
	err := streams.Commit(ctx, pool, trip)
	switch {
	case errors.Is(err, ErrRestored):
		log.Fault("restored", "Stream was restored from another cluster; its messages wait for the repair", err, nil)
	case streams.IsLocked(err):
		log.Fault("locked", "Table is locked, or that of its offsets or leases; its messages wait", err, watermill.LogFields{"table": tables.messages})
	default:
		log.Broker(err)
	}
	return err
}

// outlasting returns the context for trips. Outcomes are stored even after ctx is canceled, so it ends only
// leaveTimeout after patience.
func outlasting(ctx, patience context.Context) (context.Context, context.CancelFunc) {
	talking, end := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(patience, func() { time.AfterFunc(leaveTimeout, end) })
	return talking, func() {
		stop()
		end()
	}
}
