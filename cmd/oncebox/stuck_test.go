package main

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestStuck_NamesWhatWaitsWithACommandThatWorks(t *testing.T) {
	b := setup(t)
	out, _ := b.do(0, "stuck")
	require.Equal(t, "none\n", out)
	b.bury("1")
	b.settle(b.own("2", time.Hour), dedup.ClassIndeterminate)
	out, errOut := b.do(cli.StatusFound, "stuck", "--json")
	require.Contains(t, errOut, "these need an operator")
	var views []struct {
		What, Whose, Next string
		Count             int
	}
	require.NoError(t, json.Unmarshal([]byte(out), &views))
	require.Len(t, views, 2)
	require.Equal(t, "records with an unknown outcome", views[0].What)
	require.Equal(t, "dead letters", views[1].What)
	for _, one := range views {
		require.Equal(t, 1, one.Count)
		status, out, errOut := execute(t, "", strings.Fields(one.Next)[1:]...)
		require.Zero(t, status, errOut)
		require.Contains(t, out, "billing")
	}
}

// A message that fails now and then leaves by itself; what comes after a dead one leaves with it.
func TestStuck_ListsWhatCouldNotBePublishedForAMinute(t *testing.T) {
	b := setup(t)
	park := func(number int, key string, since time.Duration, dead bool) {
		_, err := b.db.Pool.Exec(t.Context(), `
			INSERT INTO `+b.db.Schema+`.outbox_parked
			  (id, at, parked_at, next_at, dead_at, attempts, bucket, message_id, topic, ordering_key, last_error, headers, payload)
			VALUES ($1, now(), now() - $2::interval, now(), CASE WHEN $3 THEN now() END, 1, 0, 'm', 'orders', $4, 'no stream', '{}', '')`,
			number, since, dead, key)
		require.NoError(t, err)
	}
	park(1, "a", time.Second, false)
	b.do(0, "stuck")
	park(2, "b", 2*time.Minute, false)
	out, _ := b.do(cli.StatusFound, "stuck")
	require.Regexp(t, `messages that can't be published +relay +1 .* oncebox outbox parked --schema `+b.db.Schema+`\n`, out)
	park(3, "c", 2*time.Minute, true)
	park(4, "c", 2*time.Minute, false)
	out, _ = b.do(cli.StatusFound, "stuck")
	require.Regexp(t, `dead messages of the outbox +relay +1 .* oncebox outbox parked --dead --schema `+b.db.Schema+`\n`, out)
	require.Regexp(t, `messages that can't be published +relay +1 `, out)
}

func TestStuck_ListsMessagesThatWaitWithoutARelay(t *testing.T) {
	b := setup(t)
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema})
	require.NoError(t, err)
	require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error {
		return st.Tx(tx).Append(t.Context(), store.Message{Topic: "invoices"})
	}))
	out, _ := b.do(cli.StatusFound, "stuck")
	require.Regexp(t, `messages wait for \S+, and no relay is alive +outbox .* oncebox outbox status --schema `+b.db.Schema+`\n`, out)
}

// What is named at three in the morning must exist.
func TestStuck_EachCommandThatItNamesExists(t *testing.T) {
	t.Parallel()
	troubled := still{whole: store.Overview{Consumers: []store.ConsumerState{
		{Consumer: store.Consumer{Name: "it's"}, Stuck: 1, Parked: 1, Letters: 1},
		{Consumer: store.Consumer{Name: "watched", Shadow: true}, Stuck: 1},
		{Consumer: store.Consumer{Name: "checkout"}, Due: 1, DueAt: time.Unix(1, 0)},
	}, Now: time.Unix(1_000_000, 0)}, outbox: store.OutboxState{Dead: 1}}
	named := func() (commands []string) {
		_, out, errOut := executeOn(t, troubled, "stuck", "--json")
		var views []struct{ Next string }
		require.NoError(t, json.Unmarshal([]byte(out), &views), errOut)
		for _, one := range views {
			command, rest, err := rootCommand().Find(strings.Fields(one.Next)[1:])
			require.NoError(t, err, one.Next)
			require.True(t, command.Runnable(), one.Next)
			require.NoError(t, command.ParseFlags(rest), one.Next)
			require.Empty(t, command.Flags().Args()[min(command.Flags().NArg(), strings.Count(command.Use, "[")):], one.Next)
			commands = append(commands, one.Next)
		}
		return commands
	}
	commands := named()
	require.Len(t, commands, 5)
	require.Contains(t, commands[0], `'it'\''s'`)

	now := troubled.whole.Now
	troubled.whole.Consumers = []store.ConsumerState{{Consumer: billing, Behind: time.Hour, SeenAt: now}}
	troubled.whole.OldestTransaction, troubled.whole.Sweeps = time.Hour, []store.SweepState{{Part: store.SweepClaims}}
	for _, relays := range []int{0, 1} {
		troubled.outbox = store.OutboxState{Relays: relays, Parked: 1, Buckets: []store.BucketState{{Oldest: time.Hour}}}
		require.Len(t, named(), 5)
	}
}

// still is a store in which nothing moves.
type still struct {
	store.Base
	store.Watched
	whole  store.Overview
	outbox store.OutboxState
}

func (s still) Overview(context.Context) (store.Overview, error)       { return s.whole, nil }
func (s still) State(context.Context) (store.OutboxState, error)       { return s.outbox, nil }
func (s still) Reports(context.Context, int) ([]store.Reported, error) { return nil, nil }
