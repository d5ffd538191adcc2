//go:build failpoint

package crash_test

import (
	"context"
	"testing"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// The kinds of site.
const (
	onMongoDB  = "mongodb"
	onRedis    = "redis"
	onDynamoDB = "dynamodb"
)

// site is where the workers of a test keep their data.
type site struct {
	// DSN is the address of the server.
	DSN string
	// Schema is the test's own in Postgres, its prefix in Redis, and its table in DynamoDB. In
	// MongoDB it marks the test's consumers and documents.
	Schema string
	// Database is that of MongoDB, which tests share. It is empty for other stores.
	Database string
	// Kind is empty for Postgres.
	Kind string
	// Ahead is by how much the clock of DynamoDB is moved.
	Ahead time.Duration
	// Connections is how many a worker may have to Postgres. Defaults to 8.
	Connections int32
}

func (s site) onMongoDB() bool { return s.Kind == onMongoDB }

// name returns what a consumer is called here.
func (s site) name(consumer string) string {
	if s.onMongoDB() {
		return consumer + "_" + s.Schema
	}
	return consumer
}

// openers connect to the stores other than Postgres, by kind. Build tags leave them out.
var openers = make(map[string]func(site) (consumer.LeasedStore, tables, error))

// open connects a worker, for as long as it lives.
func (s site) open(ctx context.Context) (consumer.LeasedStore, tables, error) {
	if s.Kind == "" {
		return s.openPostgres(ctx)
	}
	return openers[s.Kind](s)
}

// storage is what sagas need of a store.
type storage interface {
	consumer.LeasedStore
	saga.Store
	store.Outbox
	State(ctx context.Context) (store.OutboxState, error)
}

// tables are what handlers work on, in the transaction that ctx carries.
type tables interface {
	// note writes down an effect.
	note(ctx context.Context, effect string) error
	// hasFailed reports whether any attempt is counted.
	hasFailed(ctx context.Context) (bool, error)
	// take takes a piece from the shelf, if there is one.
	take(ctx context.Context) (bool, error)
	// putBack puts a piece on the shelf, if the effect is noted.
	putBack(ctx context.Context, effect string) (bool, error)
}

// ledger is a site as a test sees it.
type ledger interface {
	site() site
	// written returns the effects in the order in which they were written.
	written(t *testing.T) []string
	// transactions counts those that have written effects.
	transactions(t *testing.T) int
	// letters counts the dead letters of each class.
	letters(t *testing.T) map[string]int
	// attempts counts the failed runs of each class.
	attempts(t *testing.T) map[string]int
	// record returns the class and the last error of an order's record, if it has failed.
	record(t *testing.T, order string) (class, reason string)
	// advance lets time pass for the store.
	advance(t *testing.T, by time.Duration)
	// status returns that of an order's instance.
	status(t *testing.T, order string) store.SagaStatus
	// stock puts so many pieces on the shelf.
	stock(t *testing.T, pieces int)
	// shelf is how many are there.
	shelf(t *testing.T) int
}

// tally counts how often each value is there.
func tally(values []string) map[string]int {
	times := make(map[string]int)
	for _, value := range values {
		times[value]++
	}
	return times
}
