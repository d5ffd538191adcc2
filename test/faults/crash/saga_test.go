//go:build failpoint

package crash_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/store"
)

// sagaPoints are where a worker that sells is killed, and how often one passes there at least that
// sells an order and takes another back.
var sagaPoints = map[string]int{
	failpoint.SagaTaken: 5, failpoint.SagaWritten: 8, failpoint.SagaSaved: 11, failpoint.SagaPerformed: 3, failpoint.SagaAnswered: 3,
	failpoint.LeaseTaken: 3, failpoint.ProviderKeyKept: 3, failpoint.ProviderAnswered: 3, failpoint.BeforeSettle: 3, failpoint.Settled: 3,
	failpoint.Claimed: 6, failpoint.Written: 3, failpoint.BeforeCommit: 6, failpoint.Committed: 6,
	failpoint.RelayPage: 6, failpoint.RelayPublished: 6, failpoint.RelaySaving: 6, failpoint.RelayHandOver: 2,
}

func TestSaga_KilledAnywhereDoesAndUndoesEachStepOnce(t *testing.T) {
	t.Parallel()
	for point, passes := range sagaPoints {
		t.Run(point, func(t *testing.T) {
			t.Parallel()
			b, stripe, kills := openShop(t), provider.StripeV1(), 0
			b.pool = 3 // each of hundreds of workers has one order
			for kind, want := range map[string]account{"": sold, cancelled: takenBack} {
				for killed, hit := true, 1; killed; hit++ {
					order := fmt.Sprint(point, hit, kind)
					b.stock(1)
					killed = b.sell(stripe, "repeat", []string{fmt.Sprint(point, ":", hit)}, order) > 0
					if killed {
						kills++
						b.sell(stripe, "repeat", []string{""}, order)
					}
					require.Equal(t, want, b.account(stripe, order), order)
					require.Equal(t, 1-want.held(), b.shelf(), order)
				}
			}
			require.GreaterOrEqual(t, kills, passes)
			require.Empty(t, b.ledger.letters(t))
		})
	}
}

// sagaSeedsVariable says how many random cases there are; each takes less than a second.
const sagaSeedsVariable = "ONCEBOX_SAGA_SEEDS"

func TestSaga_RandomDeathsAndFaultsLeaveNothingHalfDone(t *testing.T) {
	t.Parallel()
	const shops = 6
	seeds, first := seeds(t, sagaSeedsVariable, 24)
	var mu sync.Mutex // guards total
	total := make(map[string]int)
	t.Cleanup(func() { // when all shops are closed
		if t.Failed() {
			return
		}
		t.Logf("RESULT seeds=%d sagas=%d completed=%d rolled_back=%d parked=%d kills=%d charged_twice=0 half_done=0",
			seeds, total[string(store.SagaCompleted)]+total[string(store.SagaRolledBack)],
			total[string(store.SagaCompleted)], total[string(store.SagaRolledBack)], total["parked"], total["kills"])
	})
	for number := range uint64(shops) {
		t.Run(fmt.Sprint("shop ", number), func(t *testing.T) {
			t.Parallel()
			b := openShop(t)
			for seed := first + number; seed < first+seeds; seed += shops {
				found := b.season(seed)
				mu.Lock()
				for what, count := range found {
					total[what] += count
				}
				mu.Unlock()
			}
		})
	}
}

// season sells a few orders while workers die and payments fail, and does the books: at first, when
// some instances may be parked, and when people have seen to these. It counts what has happened.
func (b *shop) season(seed uint64) map[string]int {
	b.t.Helper()
	random, total := rand.New(rand.NewPCG(seed, 0)), make(map[string]int)
	profile, path := withKeys[random.IntN(len(withKeys))], paths[random.IntN(len(paths))]
	about := fmt.Sprintf("seed %d: %s, %s", seed, profile.Name, path)
	var orders, payments []string
	for i := range 2 + random.IntN(4) {
		order := fmt.Sprint(seed, "-", i) + []string{"", "", cancelled}[random.IntN(3)]
		orders, payments = append(orders, order), append(payments, order+charged, order+refunded)
	}
	pieces := len(orders) - random.IntN(2)
	b.stock(pieces)
	b.misfortune(random, profile, payments)
	points := slices.Sorted(maps.Keys(sagaPoints))
	_, runner := b.desk(profile)
	for lives := 1 + random.IntN(4); lives > 0 && !b.all(orders, store.SagaStatus.Ended); lives-- {
		if b.calm(); random.IntN(3) == 0 { // time flies: leases end while their owners are at work
			b.tick, b.meanwhile = 20*time.Millisecond, func() {
				b.advance(leaseOver / 2)
				if random.IntN(20) == 0 {
					b.turnBack(runner, orders[random.IntN(len(orders))])
				}
			}
		}
		failpoints := make([]string, 1+random.IntN(2)) // two at once
		for i := range failpoints {
			failpoints[i] = points[random.IntN(len(points))] + ":" + strconv.Itoa(1+random.IntN(6))
		}
		total["kills"] += b.sell(profile, path, failpoints, orders...)
		if random.IntN(4) == 0 {
			b.advance(time.Duration(random.IntN(50)) * time.Hour)
		}
	}
	b.finish(profile, path, orders...)
	total["parked"] = b.balance(profile, about, pieces, orders)
	for rounds := 0; b.help(profile) > 0; rounds++ {
		if rounds == 10 {
			b.t.Fatalf("%s: parked for ever: %s", about, b.histories(orders...))
		}
		b.finish(profile, path, orders...)
	}
	require.Zero(b.t, b.balance(profile, about, pieces, orders), about)
	for _, order := range orders {
		total[string(b.account(profile, order).status)]++
	}
	return total
}

// balance does the books, and returns how many orders are parked.
func (b *shop) balance(profile provider.Profile, about string, pieces int, orders []string) (parked int) {
	b.t.Helper()
	for _, order := range orders {
		found := b.account(profile, order)
		if wrong := found.wrong(); wrong != "" {
			b.t.Fatalf("%s: %s: %s: %v%s", about, order, wrong, found, b.histories(order))
		}
		if found.status.Parked() {
			parked++
		}
		pieces -= found.held()
	}
	require.Equal(b.t, pieces, b.shelf(), "%s: pieces on the shelf", about)
	return parked
}
