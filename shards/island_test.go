package shards_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/timers"
	"github.com/oncebox/oncebox/shards"
)

// listed lists databases that may change.
type listed struct {
	now atomic.Pointer[[]shards.Database]
}

func (l *listed) set(databases ...shards.Database) { l.now.Store(&databases) }

func (l *listed) read(context.Context) ([]shards.Database, error) {
	databases := *l.now.Load()
	if len(databases) == 0 {
		return nil, errors.New("the directory is away")
	}
	return append([]shards.Database(nil), databases...), nil
}

// next waits for something that a program tells.
func next[T any](t *testing.T, told <-chan T) T {
	t.Helper()
	return await.Receive(t, patience, told, "nothing was told")
}

func TestRun_AProgramThatEndsIsStartedAgainHoweverItEnds(t *testing.T) {
	t.Parallel()
	var list listed
	address := pgtest.Empty(t)
	list.set(shards.Database{Name: "a", Address: address}, shards.Database{Name: "b", Address: address})
	var starts, others atomic.Int64
	end, log := start(t, shards.Config{Databases: list.read, Run: func(ctx context.Context, db shards.Database) error {
		if db.Name == "b" {
			others.Add(1)
			<-ctx.Done()
			return ctx.Err()
		}
		switch starts.Add(1) {
		case 1:
			return nil
		case 2:
			panic(errors.New("at " + db.Address))
		}
		return fmt.Errorf("connect to %s: dial tcp 10.1.2.3:5432: refused", db.Address)
	}})
	require.Eventually(t, func() bool { return strings.Contains(log.String(), "started again until it runs; the others go on") }, patience, time.Millisecond)
	require.NoError(t, end())
	require.EqualValues(t, 1, others.Load(), "the other one never notices")
	require.Less(t, starts.Load(), int64(100), "it rests in between")
	require.Contains(t, log.String(), "island_test.go", "the stack")
	require.NotContains(t, log.String(), "database=b")
	require.NotContains(t, log.String(), "10.1.2.3")
	require.NotContains(t, log.String(), "postgres://")
}

func TestRun_AProgramThatFailsAgainAndAgainAfterAWhileIsTold(t *testing.T) {
	t.Parallel()
	address := pgtest.Empty(t)
	synctest.Test(t, func(t *testing.T) {
		var list listed
		list.set(shards.Database{Name: "a", Address: address})
		starts := make(chan int, 100)
		end, log := start(t, shards.Config{Databases: list.read, Run: func(ctx context.Context, _ shards.Database) error {
			starts <- 0
			time.Sleep(2500 * time.Millisecond)
			return errors.New("no stream orders-a")
		}})
		for range 4 {
			<-starts
		}
		require.NoError(t, end())
		require.Contains(t, log.String(), `level=WARN msg="program of a database has ended, and is started again" database=a`)
		require.Contains(t, log.String(), "no stream orders-a")
	})
}

func TestRun_AProgramThatEndsWithItsDatabaseIsBackWithIt(t *testing.T) {
	t.Parallel()
	timers.Beat(t, 5*time.Second, func() time.Duration { // it takes 1 s, and the longest backoff 15
		server, err := embedpg.Start(t.Context(), embedpg.Config{Own: true})
		require.NoError(t, err)
		defer server.Stop()
		var list listed
		list.set(shards.Database{Name: "a", Address: server.DSN})
		works := make(chan struct{}, 100)
		var starts atomic.Int64
		end, log := start(t, shards.Config{Databases: list.read, Run: func(ctx context.Context, db shards.Database) error {
			starts.Add(1)
			pool, err := db.Pool(ctx)
			if err != nil {
				return err
			}
			defer pool.Close()
			for first := true; ctx.Err() == nil; first = false {
				if err := pool.Ping(ctx); err != nil {
					return err
				}
				if first {
					works <- struct{}{}
				}
				time.Sleep(10 * time.Millisecond)
			}
			return nil
		}})
		next(t, works)
		require.NoError(t, server.Halt(t.Context()))
		before := starts.Load()
		require.Eventually(t, func() bool { return strings.Contains(log.String(), "program of a database is down") }, patience, time.Millisecond)
		require.Contains(t, log.String(), "connection refused")
		require.NoError(t, server.Resume(t.Context()))
		back := time.Now()
		next(t, works)
		took := time.Since(back)
		require.LessOrEqual(t, starts.Load(), before+2, "it asks the database, and backs off from no program; one start may have been under way")
		require.Eventually(t, func() bool { return strings.Contains(log.String(), "program of a database runs again") }, patience, time.Millisecond)
		require.NoError(t, end())
		require.NotContains(t, log.String(), "127.0.0.1")
		return took
	})
}

func TestRun_TheListDecidesWhatRuns(t *testing.T) {
	t.Parallel()
	var list listed
	address := pgtest.Empty(t)
	list.set(shards.Database{Name: "a", Address: address}, shards.Database{Name: "b", Address: address})
	type change struct {
		name, address string
		connections   int32
		ends          bool
	}
	told := make(chan change, 100)
	end, log := start(t, shards.Config{Databases: list.read, ReadEvery: time.Millisecond, Connections: 12, Run: func(ctx context.Context, db shards.Database) error {
		told <- change{db.Name, db.Address, db.Connections, false}
		<-ctx.Done()
		told <- change{name: db.Name, ends: true}
		return nil
	}})
	require.ElementsMatch(t, []change{{"a", address, 6, false}, {"b", address, 6, false}}, []change{next(t, told), next(t, told)})

	list.set() // it can't be read: all goes on
	require.Eventually(t, func() bool { return len(told) == 0 && len(log.String()) > 0 }, patience, time.Millisecond)

	changed := address + "&connect_timeout=9"
	list.set(shards.Database{Name: "a", Address: changed}, shards.Database{Name: "b", Address: address})
	require.Equal(t, change{name: "a", ends: true}, next(t, told), "the old one has ended first")
	require.Equal(t, change{"a", changed, 6, false}, next(t, told))

	// Six share 12 connections. Those that have three times their share give it back, one after another.
	all := []shards.Database{{Name: "a", Address: changed}, {Name: "b", Address: address}}
	for _, name := range []string{"c", "d", "e", "f"} {
		all = append(all, shards.Database{Name: name, Address: address})
	}
	list.set(all...)
	shares := make(map[string]int32)
	for ended := 0; len(shares) < 6 || ended < 2; {
		if one := next(t, told); one.ends {
			ended++
		} else {
			shares[one.name] = one.connections
		}
	}
	require.Equal(t, map[string]int32{"a": 2, "b": 2, "c": 2, "d": 2, "e": 2, "f": 2}, shares)

	list.set(all[:1]...)
	for range 5 {
		require.True(t, next(t, told).ends)
	}
	require.NoError(t, end())
	require.Equal(t, change{name: "a", ends: true}, next(t, told))
	require.Empty(t, told)
}

func TestRun_AShutdownEndsInTimeAndNamesWhoDoesNot(t *testing.T) {
	t.Parallel()
	var list listed
	list.set(shards.Database{Name: "good"}, shards.Database{Name: "stubborn"})
	began, over := make(chan string, 2), make(chan struct{})
	defer close(over)
	end, _ := start(t, shards.Config{Databases: list.read, ShutdownGrace: 50 * time.Millisecond, Run: func(ctx context.Context, db shards.Database) error {
		began <- db.Name
		<-ctx.Done()
		if db.Name == "stubborn" {
			<-over
		}
		return nil
	}})
	next(t, began)
	next(t, began)
	require.EqualError(t, end(), "shards: after 50ms the programs of these databases have not ended: stubborn")
}

func TestRun_AListThatCanNotBeReadAtFirstIsAnError(t *testing.T) {
	t.Parallel()
	var list listed
	list.set()
	end, _ := start(t, shards.Config{Databases: list.read, Run: func(context.Context, shards.Database) error { return nil }})
	require.ErrorContains(t, end(), "shards: list databases: the directory is away")
	_, err := shards.New(shards.Config{Connections: -1})
	require.EqualError(t, err, "new shards: Databases: is missing\nRun: is missing\nConnections: is negative")
}
