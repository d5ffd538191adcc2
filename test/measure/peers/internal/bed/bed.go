// Package bed is the Kafka and the Postgres on which consumers are compared: it makes topics, groups and tables, tells
// what time and round trips were spent, and removes what a run has made.
package bed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/testing/roundtrips"
)

// Bed is Kafka and Postgres, with what a run has made there. Only [Bed.Produce] and [Bed.Now] are safe for concurrent use.
type Bed struct {
	// Brokers are Kafka's addresses.
	Brokers []string
	// Admin is for the benchmark's own statements, whose round trips are not counted.
	Admin *pgxpool.Pool

	run   string // begins each name
	names int

	client, stager *kgo.Client // stager is nil until [Bed.Stage]
	cluster        *kadm.Client
	topics, groups []string

	durable    bool
	postmaster int
	near, far  roundtrips.Counter
	schemas    map[string]bool
}

// Open connects to the servers of the environment, for `make bench/<command>`. It refuses a Postgres without fsync
// unless volatile is set.
func Open(ctx context.Context, command string, volatile bool) (_ *Bed, err error) {
	dsn, brokers := os.Getenv("ONCEBOX_POSTGRES_DSN"), os.Getenv("ONCEBOX_KAFKA_BROKERS")
	if dsn == "" || brokers == "" {
		return nil, fmt.Errorf("ONCEBOX_POSTGRES_DSN or ONCEBOX_KAFKA_BROKERS is not set; run `make bench/%s`, which starts both", command)
	}
	b := &Bed{Brokers: strings.Split(brokers, ","), run: fmt.Sprintf("oncebox_%s_%x", command, time.Now().UnixNano()), schemas: make(map[string]bool)}
	b.far.Network = Latency
	if b.Admin, err = pgxpool.New(ctx, dsn); err != nil {
		return nil, errors.New("ONCEBOX_POSTGRES_DSN can't be parsed") // the error would show it
	}
	defer func() {
		if err != nil {
			b.Admin.Close()
		}
	}()
	var fsync, synchronous string
	if err := b.Admin.QueryRow(ctx, `SELECT current_setting('fsync'), current_setting('synchronous_commit')`).Scan(&fsync, &synchronous); err != nil {
		return nil, fmt.Errorf("read settings of Postgres: %w", err)
	}
	if b.durable = fsync == "on" && synchronous == "on"; !b.durable && !volatile {
		return nil, fmt.Errorf("Postgres runs with fsync=%s synchronous_commit=%s; `make bench/%s` starts a durable one", fsync, synchronous, command)
	}
	if b.postmaster, err = findPostmaster(ctx, b.Admin); err != nil {
		return nil, err
	}
	b.client, err = b.newProducer()
	if err != nil {
		return nil, err
	}
	b.cluster = kadm.NewClient(b.client)
	return b, nil
}

// NewName returns a name of letters, digits and underscores that nothing else has, in any run.
func (b *Bed) NewName() string {
	b.names++
	return fmt.Sprint(b.run, "_", b.names)
}

// Close removes the topics, groups and schemas of the run.
func (b *Bed) Close(ctx context.Context) error {
	defer b.Admin.Close()
	defer b.client.Close()
	if b.stager != nil {
		defer b.stager.Close()
	}
	_, topicsErr := b.cluster.DeleteTopics(ctx, b.topics...)
	_, err := b.cluster.DeleteGroups(ctx, b.groups...)
	if errors.Is(err, kerr.CoordinatorNotAvailable) { // no group was ever joined
		err = nil
	}
	for schema := range b.schemas {
		err = errors.Join(err, b.DropTables(ctx, schema))
	}
	return errors.Join(topicsErr, err)
}
