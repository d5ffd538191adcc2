package redis_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/redis"
)

func TestNew_NamesEveryWrongField(t *testing.T) {
	t.Parallel()
	_, err := redis.New(nil, redis.Config{Prefix: "a}b", Grace: time.Second, Confirm: -1})
	for _, field := range []string{"client", "Keeps: missing", "Prefix", "Grace", "Confirm"} {
		require.ErrorContains(t, err, field)
	}
	_, err = redis.New(closing(t, goredis.NewRing(&goredis.RingOptions{})), redis.Config{Keeps: redis.ByReplicas(0)})
	require.ErrorContains(t, err, "Ring")
	require.ErrorContains(t, err, "ByReplicas(0) waits for no replica")
	_, err = redis.New(closing(t, goredis.NewClient(&goredis.Options{ReadTimeout: time.Second})), redis.Config{Keeps: redis.ByReplicas(1)})
	require.ErrorContains(t, err, "ReadTimeout")
}

func TestStore_RefusesSettingsThatContradictKeeps(t *testing.T) {
	t.Parallel()
	server := start(t, "", "--appendfsync", "everysec")
	st := open(t, clientOf(t, server), redis.Config{Keeps: redis.ByService})
	require.NoError(t, open(t, clientOf(t, server), redis.Config{Keeps: redis.MayForget}).Prepare(t.Context()))
	require.ErrorContains(t, st.Prepare(t.Context()), "appendfsync everysec")
	require.ErrorContains(t, open(t, clientOf(t, server), redis.Config{Keeps: redis.ByReplicas(1)}).Prepare(t.Context()), "power cut")
	do(t, server, "CONFIG", "SET", "appendfsync", "always")
	require.NoError(t, st.Prepare(t.Context()))
	do(t, server, "CONFIG", "SET", "appendonly", "no")
	require.ErrorContains(t, st.Prepare(t.Context()), "no append-only file")
}

func TestStore_RefusesServersThatForgetClaims(t *testing.T) {
	t.Parallel()
	refuses := func(client goredis.UniversalClient, keeps redis.Keeps, cause string) {
		t.Helper()
		st := open(t, client, redis.Config{Keeps: keeps})
		err := st.Check(t.Context(), store.UseService)
		require.ErrorContains(t, err, cause)
		require.NotErrorIs(t, err, store.ErrUnavailable)
		_, _, err = st.Take(t.Context(), claimOf(t, "1"))
		require.ErrorContains(t, err, cause)
		require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "it is not the message's fault")
	}
	server := start(t, "", "--appendonly", "no")
	refuses(clientOf(t, server), redis.ByReplicas(1), "appendonly yes")

	st := open(t, clientOf(t, server), redis.Config{})
	running := own(t, st, claimOf(t, "running"))
	for _, policy := range []string{"allkeys-lru", "volatile-ttl"} {
		do(t, server, "CONFIG", "SET", "maxmemory-policy", policy)
		refuses(clientOf(t, server), redis.MayForget, policy)
	}
	require.Error(t, st.Check(t.Context(), store.UseService))
	require.NoError(t, st.SettleRecord(t.Context(), running, store.Ending{}, nil), "what has begun ends")

	replica := start(t, "")
	require.NoError(t, replica.Follow(t.Context(), server.Port()))
	refuses(clientOf(t, replica), redis.MayForget, "is a replica")

	nodes, cluster := startCluster(t, "", false, "--cluster-node-timeout", "60000")
	refuses(clientOf(t, nodes[0]), redis.MayForget, "ClusterClient")
	do(t, nodes[2], "CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")
	refuses(cluster, redis.MayForget, nodes[2].Address())
}

func TestStore_AFullServerRefusesNewKeysAndEndsWhatRuns(t *testing.T) {
	t.Parallel()
	server := start(t, "")
	st := open(t, clientOf(t, server), redis.Config{})
	lease := own(t, st, claimOf(t, "1"))
	do(t, server, "CONFIG", "SET", "maxmemory", "1")

	_, _, err := st.Take(t.Context(), claimOf(t, "2"))
	require.ErrorContains(t, err, "OOM")
	require.ErrorContains(t, st.Probe(t.Context()), "OOM")
	require.Equal(t, dedup.ClassInfrastructure, st.Classify(err))
	require.NoError(t, st.Extend(t.Context(), lease, time.Hour))
	_, err = st.OpenCall(t.Context(), lease, provider.Call{Provider: "bank", Step: "capture", Key: "k", Window: time.Hour})
	require.NoError(t, err)
	require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{Answer: store.Answer{Body: []byte("paid")}}, nil))
	_, held, err := st.Take(t.Context(), claimOf(t, "1"))
	require.NoError(t, err)
	require.Equal(t, "paid", string(held.Answer.Body))
}

func TestStore_TheOwnerOfAClaimThatWasLostWritesNothingToTheNext(t *testing.T) {
	t.Parallel()
	server := start(t, "")
	config := redis.Config{Prefix: "shop"}
	first, second := open(t, clientOf(t, server), config), open(t, clientOf(t, server), config)
	former := own(t, first, claimOf(t, "1"))
	do(t, server, "FLUSHALL")
	do(t, server, "SCRIPT", "FLUSH")
	next := own(t, second, claimOf(t, "1"))
	require.Equal(t, former.LockVersion, next.LockVersion)
	require.ErrorIs(t, first.SettleRecord(t.Context(), former, store.Ending{}, nil), dedup.ErrLeaseLost)
	require.NoError(t, second.SettleRecord(t.Context(), next, store.Ending{}, nil))
}

// losing is a connection that breaks in place of the answer to a script, when it is asked to.
type losing struct {
	net.Conn
	next   *atomic.Pointer[func()] // is called before that script is sent
	broken bool
}

func (c *losing) Write(request []byte) (int, error) {
	if bytes.Contains(request, []byte("evalsha")) {
		if before := c.next.Swap(nil); before != nil {
			(*before)()
			c.broken = true
		}
	}
	return c.Conn.Write(request)
}

func (c *losing) Read(answer []byte) (int, error) {
	size, err := c.Conn.Read(answer)
	if c.broken {
		_ = c.Close()
		return 0, io.EOF
	}
	return size, err
}

func losingClient(t *testing.T, server *redisd.Server, retries int) (client *goredis.Client, loseNext func(before func())) {
	next := new(atomic.Pointer[func()])
	return closing(t, goredis.NewClient(&goredis.Options{
		ReadTimeout: patience, MaxRetries: retries, Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, server.Address())
			return &losing{Conn: conn, next: next}, err
		},
	})), func(before func()) { next.Store(&before) }
}

func TestStore_AWriteThatTheClientSendsTwiceIsMadeOnce(t *testing.T) {
	t.Parallel()
	client, loseNext := losingClient(t, start(t, ""), 3)
	st, lost := open(t, client, redis.Config{}), 0
	require.NoError(t, st.SettleRecord(t.Context(), own(t, st, claimOf(t, "loads the scripts")), store.Ending{}, nil))
	claim := claimOf(t, "1")
	loseNext(func() { lost++ })
	lease := own(t, st, claim)
	loseNext(func() { lost++ })
	letter := &store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Class: dedup.ClassPermanent}
	require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassPermanent, Letter: letter}, nil))
	require.Equal(t, 2, lost)
	letters, err := st.Letters(t.Context(), billing.Name, 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	require.Equal(t, 1, letters[0].Seen)
}

func TestStore_AWriteIsMadeOnceIfOthersComeBeforeItIsSentAgain(t *testing.T) {
	t.Parallel()
	server, config := start(t, ""), redis.Config{Prefix: "shared"}
	client, loseNext := losingClient(t, server, 3)
	second, _ := losingClient(t, server, 3)
	st, other := open(t, client, config), open(t, second, config)
	lease, call := own(t, st, claimOf(t, "1")), provider.Call{Provider: "bank", Step: "charge", Key: "k", Window: time.Hour}
	require.NoError(t, st.Extend(t.Context(), lease, time.Hour), "it loads a script")
	for range 2 {
		_, err := st.OpenCall(t.Context(), lease, call)
		require.NoError(t, err)
	}
	overtake := func() {
		for range 16 {
			require.NoError(t, other.Extend(t.Context(), lease, 24*time.Hour))
		}
	}
	loseNext(func() { loseNext(overtake) })
	require.NoError(t, st.CloseCall(t.Context(), lease, call, provider.Rejected))
	calls, err := st.Calls(t.Context(), lease.ClaimID)
	require.NoError(t, err)
	require.Equal(t, 1, calls[0].Pending, "the first try may have taken effect")
	held, err := st.Find(t.Context(), lease.ClaimID, "")
	require.NoError(t, err)
	require.WithinDuration(t, held.Now.Add(24*time.Hour), held.Record.LockedUntil, time.Hour, "the later writes stay")
}

func TestStore_AClaimWhoseAnswerIsLostDoesNotPassForThatOfADeadProcess(t *testing.T) {
	t.Parallel()
	client, loseNext := losingClient(t, start(t, ""), -1)
	st := open(t, client, redis.Config{})
	own(t, st, claimOf(t, "loads the scripts"))
	loseNext(func() {})
	_, _, err := st.Take(t.Context(), claimOf(t, "1"))
	require.ErrorIs(t, err, store.ErrUnavailable)
	own(t, st, claimOf(t, "1"))
}

func TestDistrust_TakesAConsumerThatWasFlushedWithItsClaims(t *testing.T) {
	t.Parallel()
	st, order := open(t, shared(t), redis.Config{}), store.DistrustOrder{Consumer: billing.Name, Who: "ops", Why: "flushed"}
	require.ErrorIs(t, st.Distrust(t.Context(), order), store.ErrNoConsumer)
	order.Lost = true
	require.NoError(t, st.Distrust(t.Context(), order))
	own(t, st, claimOf(t, "1"))
	forgotten, err := st.Forgotten(t.Context(), billing)
	require.NoError(t, err)
	require.WithinDuration(t, time.Now(), forgotten, patience)
}

func TestByReplicas_WhatNoReplicaHasDoesNotCount(t *testing.T) {
	t.Parallel()
	for name, program := range map[string]func(*testing.T) string{"Redis": func(*testing.T) string { return "" }, "Valkey": valkey} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary, replica := start(t, program(t)), start(t, program(t))
			require.NoError(t, replica.Follow(t.Context(), primary.Port()))
			client, loseNext := losingClient(t, primary, 3)
			patient := open(t, client, redis.Config{Prefix: "shop", Keeps: redis.ByReplicas(1), Confirm: patience / 2})
			st := open(t, client, redis.Config{Prefix: "shop", Keeps: redis.ByReplicas(1), Confirm: 50 * time.Millisecond})
			silent := claimOf(t, "silent")
			silent.Lease = time.Microsecond
			own(t, patient, silent)
			before, err := st.Find(t.Context(), silent.ID, "")
			require.NoError(t, err)

			// The replica stays connected. On a new connection that has written nothing, WAIT would count it.
			loseNext(func() { require.NoError(t, replica.Freeze(true)) })
			_, _, err = st.Take(t.Context(), claimOf(t, "1"))
			require.ErrorContains(t, err, "0 of 1")
			require.Equal(t, dedup.ClassInfrastructure, st.Classify(err))
			_, err = st.Reclaim(t.Context(), claimOf(t, "silent"), before.Record.LockVersion)
			require.ErrorContains(t, err, "0 of 1")
			require.NoError(t, replica.Freeze(false))

			lease := own(t, patient, claimOf(t, "1")) // it does not pass for the claim of a process that has died
			after, err := st.Find(t.Context(), silent.ID, "")
			require.NoError(t, err)
			after.Now = before.Now
			require.Equal(t, before, after)

			// A consumer that hears that its lease is lost would find the record ended, and ack.
			require.NoError(t, replica.Freeze(true))
			for range 2 {
				require.ErrorContains(t, st.SettleRecord(t.Context(), lease, store.Ending{}, nil), "0 of 1")
			}
			_, _, err = open(t, clientOf(t, primary), redis.Config{Prefix: "shop", Keeps: redis.ByReplicas(1), Confirm: 50 * time.Millisecond}).Take(t.Context(), claimOf(t, "1"))
			require.ErrorContains(t, err, "0 of 1", "a duplicate is answered by an end that a failover can undo")
			require.ErrorContains(t, st.Probe(t.Context()), "0 of 1")
			require.NoError(t, replica.Freeze(false))
			require.NoError(t, patient.Probe(t.Context()))
			require.NoError(t, persist(t, st, func() error { return st.SettleRecord(t.Context(), lease, store.Ending{}, nil) }))
		})
	}
}

func TestStore_FollowsASentinelsFailover(t *testing.T) {
	t.Parallel()
	primary, replicas := start(t, ""), []*redisd.Server{start(t, ""), start(t, "")}
	for _, replica := range replicas {
		require.NoError(t, replica.Follow(t.Context(), primary.Port()))
	}
	sentinel, err := redisd.StartSentinel(t.Context(), redisd.Config{Dir: t.TempDir()}, primary, len(replicas))
	require.NoError(t, err)
	t.Cleanup(sentinel.Kill)
	client := closing(t, goredis.NewFailoverClient(&goredis.FailoverOptions{MasterName: redisd.SentinelName, SentinelAddrs: []string{sentinel.Address()}}))
	// Either replica may be promoted, so both must have each claim. Afterwards only one is left.
	config := redis.Config{Prefix: "shop", Keeps: redis.ByReplicas(2)}
	survives(t, open(t, client, config), primary.Kill, open(t, client, redis.Config{Prefix: config.Prefix, Keeps: redis.ByReplicas(1)}))
}

func TestStore_FollowsAClustersFailover(t *testing.T) {
	t.Parallel()
	nodes, client := startCluster(t, valkey(t), true, "--cluster-replica-validity-factor", "0")
	config := redis.Config{Prefix: "shop", Keeps: redis.ByReplicas(1)}
	// A promoted replica has none of its own, so what follows can't wait for one.
	survives(t, open(t, client, config), nodes[0].Kill, open(t, client, redis.Config{Prefix: config.Prefix}))
}

// survives takes claims, fails the primary, and expects to find and to settle them all; with another store, if one is given.
func survives(t *testing.T, st *redis.Store, fail func(), then ...*redis.Store) {
	leases := make([]store.RecordLease, 30)
	for i := range leases {
		claim := claimOf(t, fmt.Sprint(i))
		require.NoError(t, persist(t, st, func() (err error) {
			leases[i], _, err = st.Take(t.Context(), claim)
			return err
		}))
	}
	fail()
	st = append(then, st)[0]
	for i, lease := range leases {
		var held *store.HeldRecord
		require.NoError(t, persist(t, st, func() (err error) {
			_, held, err = st.Take(t.Context(), claimOf(t, fmt.Sprint(i)))
			return err
		}))
		require.NotNil(t, held, "the claim is lost")
		require.NoError(t, persist(t, st, func() error { return st.Extend(t.Context(), lease, time.Hour) }))
	}
}

// persist repeats a call through an outage, as a consumer does.
func persist(t *testing.T, st *redis.Store, call func() error) (err error) {
	require.Eventually(t, func() bool {
		err = call()
		return err == nil || st.Classify(err) != dedup.ClassInfrastructure
	}, patience, time.Millisecond)
	return err
}

func TestStore_FollowsASlotThatMoves(t *testing.T) {
	t.Parallel()
	nodes, client := startCluster(t, "", false, "--cluster-node-timeout", "60000")
	st, claim := open(t, client, redis.Config{Prefix: "shop"}), claimOf(t, "1")
	lease := own(t, st, claim)
	tag := fmt.Sprintf("{shop:%02x}", claim.ID[0]%64)
	slot, owner := do(t, nodes[0], "CLUSTER", "KEYSLOT", tag), 0
	for do(t, nodes[owner], "CLUSTER", "COUNTKEYSINSLOT", slot) == "0" {
		owner++
	}
	from, to := nodes[owner], nodes[(owner+1)%len(nodes)]
	keys, err := clientOf(t, from).Keys(t.Context(), tag+"*").Result()
	require.NoError(t, err)
	target := do(t, to, "CLUSTER", "MYID")
	do(t, to, "CLUSTER", "SETSLOT", slot, "IMPORTING", do(t, from, "CLUSTER", "MYID"))
	do(t, from, "CLUSTER", "SETSLOT", slot, "MIGRATING", target)
	do(t, from, append([]string{"MIGRATE", "127.0.0.1", fmt.Sprint(to.Port()), "", "0", "60000", "KEYS"}, keys...)...)

	var duplicate sync.WaitGroup
	var held *store.HeldRecord
	again := claimOf(t, "1")
	duplicate.Go(func() { _, held, err = st.Take(t.Context(), again) })
	require.NoError(t, from.Await(t.Context(), "errorstat_ASK", "INFO", "errorstats"))
	for _, node := range []*redisd.Server{to, from} {
		do(t, node, "CLUSTER", "SETSLOT", slot, "NODE", target)
	}
	duplicate.Wait()
	require.True(t, held != nil || errors.Is(err, store.ErrUnavailable), "it has taken a claim that was on its way")
	require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{}, nil))
}

func TestStore_WhatHasEndedExpiresByItselfAndCountsAsForgotten(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	client := clientOf(t, start(t, ""))
	st := open(t, client, redis.Config{Prefix: "shop", Grace: 2 * day})
	end := func(id string, ending store.Ending) store.RecordClaim {
		claim := claimOf(t, id)
		ending.Answer.Body = []byte("answer")
		require.NoError(t, st.SettleRecord(t.Context(), own(t, st, claim), ending, nil))
		return claim
	}
	find := func(claim store.RecordClaim) *store.HeldRecord {
		held, err := st.Find(t.Context(), claim.ID, "")
		require.NoError(t, err)
		return held
	}
	st.Advance(-4 * day)
	old, unknown, silent := end("old", store.Ending{}), end("unknown", store.Ending{Class: dedup.ClassIndeterminate}), claimOf(t, "silent")
	own(t, st, silent)
	letter := store.DeadLetter{Consumer: billing, ClaimID: claimOf(t, "dead").ID, Class: dedup.ClassPermanent}
	dead := end("dead", store.Ending{Class: dedup.ClassPermanent, Letter: &letter})
	ended, err := st.Now(t.Context())
	require.NoError(t, err)
	st.Advance(2 * day)
	expired := end("expired", store.Ending{})
	st.Advance(2 * day)

	require.Nil(t, find(old))
	require.Equal(t, store.Answer{Omitted: store.OmittedAge}, find(expired).Answer)
	for _, kept := range []store.RecordClaim{unknown, silent, dead} {
		require.NotNil(t, find(kept))
	}
	require.NoError(t, st.DropLetter(t.Context(), store.LetterOrder{Letter: letter.ID(), Who: "ops", Why: "test"}))
	require.Nil(t, find(dead))

	// Another process has other settings, and still knows what this one has let expire.
	forgotten, err := open(t, client, redis.Config{Prefix: "shop", Grace: 100 * day}).Forgotten(t.Context(), billing)
	require.NoError(t, err)
	require.WithinRange(t, forgotten, ended, find(expired).Record.CompletedAt)

	_, err = st.Sweep(t.Context(), store.SweepOrder{Part: store.SweepRemains, Rows: 1000})
	require.NoError(t, err)
	for _, key := range client.Keys(t.Context(), "*").Val() {
		stored := client.Dump(t.Context(), key).Val() + strings.Join(client.ZRange(t.Context(), key, 0, -1).Val(), "")
		require.NotContains(t, stored, "answer", key)
		require.NotContains(t, key+stored, fmt.Sprintf("%x", old.ID[:]))
	}
}

func TestStore_ALetterIsReleasedInsteadOfRedriven(t *testing.T) {
	t.Parallel()
	st, claim := open(t, shared(t), redis.Config{}), claimOf(t, "1")
	letter := store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Class: dedup.ClassPermanent, Payload: bytes.Repeat([]byte("large"), 1000)}
	require.NoError(t, st.SettleRecord(t.Context(), own(t, st, claim), store.Ending{Class: letter.Class, Letter: &letter}, nil))
	order := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID(), Who: "ops", Why: "fixed"}}
	_, err := st.Redrive(t.Context(), order)
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.ErrorContains(t, err, "oncebox dead release")

	require.NoError(t, st.ReleaseLetter(t.Context(), order))
	_, held, err := st.Take(t.Context(), claimOf(t, "1"))
	require.NoError(t, err)
	lease, err := st.Reclaim(t.Context(), claimOf(t, "1"), held.Record.LockVersion)
	require.NoError(t, err)
	require.Equal(t, 2, lease.Generation)
	require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{}, nil))
	require.ErrorIs(t, st.ReleaseLetter(t.Context(), order), store.ErrClaimTaken, "it has taken effect since")
	found, err := st.FindLetter(t.Context(), letter.ID())
	require.NoError(t, err)
	require.Equal(t, letter.Payload, found.Payload)
}

func TestStore_AReleasedLetterTellsOfTheNextFailure(t *testing.T) {
	t.Parallel()
	st, claim := open(t, shared(t), redis.Config{}), claimOf(t, "1")
	letter := store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Class: dedup.ClassPermanent, Reason: "first"}
	order := store.LetterOrder{Letter: letter.ID(), Who: "ops", Why: "fixed", Expect: store.AlreadyDone}
	says := func(class dedup.Class, reason string) {
		found, err := st.FindLetter(t.Context(), letter.ID())
		require.NoError(t, err)
		require.Equal(t, []any{class, reason}, []any{found.Class, found.Reason})
	}
	require.NoError(t, st.SettleRecord(t.Context(), own(t, st, claim), store.Ending{Class: letter.Class, Letter: &letter}, nil))
	letter.Reason = "a duplicate"
	require.NoError(t, st.Quarantine(t.Context(), letter))
	says(dedup.ClassPermanent, "first")

	require.NoError(t, st.ReleaseLetter(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID(), Who: "ops", Why: "fixed"}}))
	_, held, err := st.Take(t.Context(), claim)
	require.NoError(t, err)
	lease, err := st.Reclaim(t.Context(), claim, held.Record.LockVersion)
	require.NoError(t, err)
	letter.Class, letter.Reason = dedup.ClassIndeterminate, "no answer"
	require.NoError(t, st.Quarantine(t.Context(), letter))
	says(dedup.ClassIndeterminate, "no answer")
	letter.Class, letter.Reason = dedup.ClassExhausted, "second"
	require.NoError(t, st.SettleRecord(t.Context(), lease, store.Ending{Class: letter.Class, Letter: &letter}, nil))
	says(dedup.ClassExhausted, "second")
	require.ErrorIs(t, st.DropLetter(t.Context(), order), store.ErrChanged)
}

func TestStore_ListsLongerThanAPageAreWhole(t *testing.T) {
	t.Parallel()
	const count = 2500
	st := open(t, clientOf(t, start(t, "")), redis.Config{})
	for i := range count {
		letter := store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, MessageID: fmt.Sprint(i)}
		if i%2 == 0 { // the others are all in one group
			letter.ClaimID = claimOf(t, letter.MessageID).ID
		}
		require.NoError(t, st.Quarantine(t.Context(), letter))
	}
	seen, query := make(map[string]bool), store.LetterQuery{}
	for {
		page, err := st.ListLetters(t.Context(), query, 700)
		require.NoError(t, err)
		if len(page) == 0 {
			break
		}
		for _, one := range page {
			require.False(t, seen[one.MessageID] || !query.Before.IsZero() && one.LastAt.After(query.Before))
			seen[one.MessageID], query.Before, query.BeforeID = true, one.LastAt, one.ID
		}
	}
	require.Len(t, seen, count)
	view, err := st.Overview(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, count, view.Consumers[0].Letters)
}
