//go:build failpoint

package crash_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// leaseOver is longer than a worker's lease.
const leaseOver = time.Minute

// payPoints are where a worker that pays is killed, in order.
var payPoints = []string{
	failpoint.Arrived, failpoint.LeaseTaken, failpoint.ProviderKeyKept, failpoint.ProviderAnswered, failpoint.BeforeSettle, failpoint.Settled,
}

var payProfiles = []provider.Profile{provider.StripeV1(), provider.Adyen(), provider.PayPalOrdersV2(), provider.GoCardless(), provider.CheckoutCom()}

func TestPay_KilledAnywhereChargesOnceOrIsParked(t *testing.T) {
	t.Parallel()
	b := openTill(t)
	for _, profile := range extent.Of(payProfiles[:1], payProfiles) {
		for _, path := range paths {
			for at, point := range payPoints {
				t.Run(profile.Name+"/"+path+"/"+point, func(t *testing.T) { killPaying(t, b, profile, path, at) })
			}
		}
	}
}

// killPaying kills a worker at one of payPoints, and lets another take over.
func killPaying(t *testing.T, b *till, profile provider.Profile, path string, at int) {
	t.Helper()
	b.t = t
	order := t.Name() + " 0" // which goes where the key is looked at
	require.True(t, b.run(profile, path, payPoints[at], order))
	b.advance(leaseOver)
	require.False(t, b.run(profile, path, "", order))
	require.Equal(t, wanted(profile, path, at), b.books(profile, order), b.reason(order))
}

// wanted is what must become of an order whose worker was killed at a point.
func wanted(profile provider.Profile, path string, at int) books {
	charged := payPoints[at] == failpoint.ProviderAnswered || payPoints[at] == failpoint.BeforeSettle
	known := at == 0 || payPoints[at] == failpoint.Settled
	switch {
	case known, path == "reconcile":
		return books{charged: 1, paid: 1}
	case path == "repeat" && (repeatable(profile, at) || payPoints[at] == failpoint.LeaseTaken):
		return books{charged: 1, paid: 1}
	case charged:
		return books{charged: 1, class: string(dedup.ClassIndeterminate)}
	}
	return books{class: string(dedup.ClassIndeterminate)}
}

// repeatable reports whether a provider keeps a call single that comes again, after a death at a point.
func repeatable(profile provider.Profile, at int) bool {
	switch profile.Name {
	case "gocardless": // nobody knows for how long
		return false
	case "checkout.com": // which keeps successes, and so it must be known that there was one
		return payPoints[at] == failpoint.BeforeSettle
	}
	return true
}

// A process that was frozen for longer than its lease finds everything refused.
func TestPay_AZombieWritesNothing(t *testing.T) {
	t.Parallel()
	freezePaying(t, openTill(t), "repeat", books{charged: 1, paid: 1})
}

// freezePaying freezes a worker while the provider has its call, and lets it go on when another has taken over.
func freezePaying(t *testing.T, b *till, path string, want books) {
	t.Helper()
	told := outlast(t, b, path, want, func(zombie *os.Process) (resume func()) {
		require.NoError(t, zombie.Signal(syscall.SIGSTOP))
		_, err := syscall.Wait4(zombie.Pid, nil, syscall.WUNTRACED, nil) // it may do more before it stops
		require.NoError(t, err)
		return func() { require.NoError(t, zombie.Signal(syscall.SIGCONT)) }
	})
	redelivery := map[bool]string{true: "duplicate", false: "dead"}[want.class == ""]
	require.Equal(t, "lease_lost\n"+redelivery+"\n", told, "its success is dropped, and the redelivery finds the other's outcome")
}

// outlast hinders a worker that is charging for longer than its lease, and returns its events. It must change nothing afterwards.
func outlast(t *testing.T, b *till, path string, want books, hinder func(*os.Process) (resume func())) string {
	t.Helper()
	stripe, order := provider.StripeV1(), "order"
	call := b.fakes[stripe.Name].Hold(order)
	zombie := b.worker(stripe, path, "", order)
	var told bytes.Buffer
	zombie.Stdout = &told
	require.NoError(t, zombie.Start())
	<-call.Reached
	resume := hinder(zombie.Process)
	call.Release()
	b.advance(leaseOver)
	require.Eventually(t, func() bool { return b.fakes[stripe.Name].Charges()[order] == 1 }, patience, time.Millisecond)
	require.False(t, b.run(stripe, path, "", order))
	require.Equal(t, want, b.books(stripe, order))

	resume()
	require.NoError(t, zombie.Wait())
	require.Equal(t, want, b.books(stripe, order))
	return told.String()
}

// seedsVariable says how many random cases there are; each takes about a tenth of a second.
const seedsVariable = "ONCEBOX_PAY_SEEDS"

// seeds returns how many random cases there are, usual unless variable says it, and the first seed.
func seeds(t *testing.T, variable string, usual uint64) (count, first uint64) {
	t.Helper()
	count = usual
	if given, err := strconv.ParseUint(os.Getenv(variable), 10, 32); err == nil {
		count = given
	}
	return count, extent.Seed(t)
}

// withKeys are the providers that take an idempotency key in a header.
var withKeys = slices.DeleteFunc(provider.Profiles(), func(profile provider.Profile) bool { return profile.Header == "" })

// Each provider charges and does not say so, in every way and on paths where it ignores the key, too.
// It is called again, by a handler that declares that safe.
func TestPay_AChargeThatNobodyHeardOfIsNotRepeatedWhereItIsForgotten(t *testing.T) {
	t.Parallel()
	b := openTill(t)
	for _, profile := range withKeys {
		var orders []string
		for _, fault := range []fakeprovider.Fault{fakeprovider.LoseAnswer, fakeprovider.HangUp, fakeprovider.ChargeAndBreak} {
			for _, way := range []string{"a", "b", "c"} {
				order := fmt.Sprint(profile.Name, " ", fault, " ", way)
				b.fakes[profile.Name].Plan(order, fault, fakeprovider.Throttle)
				orders = append(orders, order)
			}
		}
		require.False(t, b.run(profile, "repeat", "", orders...))
		for _, order := range orders {
			found := b.books(profile, order)
			require.Equal(t, 1, found.charged, order)
			require.Equal(t, found.paid == 0, found.class == string(dedup.ClassIndeterminate), order)
		}
	}
}

func TestPay_RandomDeathsAndFaultsNeverChargeTwice(t *testing.T) {
	t.Parallel()
	seeds, first := seeds(t, seedsVariable, 50)
	b := openTill(t)
	ended := make(map[string]int)
	for seed := first; seed < first+seeds; seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		profile := withKeys[random.IntN(len(withKeys))]
		path := paths[random.IntN(len(paths))]
		orders := []string{fmt.Sprint(seed, " a"), fmt.Sprint(seed, " b"), fmt.Sprint(seed, " c")}
		b.misfortune(random, profile, orders)
		for range random.IntN(4) {
			point := payPoints[random.IntN(len(payPoints))] + ":" + strconv.Itoa(1+random.IntN(4))
			if !b.run(profile, path, point, orders...) {
				break
			}
			b.advance(leaseOver)
			if random.IntN(8) == 0 {
				b.advance(time.Duration(random.IntN(50)) * time.Hour)
			}
		}
		require.False(t, b.run(profile, path, "", orders...), "seed %d", seed)
		for _, order := range orders {
			found := b.books(profile, order)
			require.LessOrEqual(t, found.charged, 1, "seed %d: %s, %s: charged twice", seed, profile.Name, path)
			require.LessOrEqual(t, found.paid, found.charged, "seed %d: %s, %s: paid and not charged", seed, profile.Name, path)
			require.Equal(t, found.paid == 1, found.class == "", "seed %d: %s, %s: neither paid nor parked: %+v", seed, profile.Name, path, found)
			if found.class == string(dedup.ClassPermanent) {
				require.Zero(t, found.charged, "seed %d: %s, %s: charged and called declined", seed, profile.Name, path)
			}
			ended[found.class]++
		}
	}
	t.Logf("%d seeds: paid=%d parked=%d declined=%d exhausted=%d charged_twice=0",
		seeds, ended[""], ended[string(dedup.ClassIndeterminate)], ended[string(dedup.ClassPermanent)], ended[string(dedup.ClassExhausted)])
}

// misfortune plans what goes wrong at the provider.
func (b *till) misfortune(random *rand.Rand, profile provider.Profile, orders []string) {
	faults := []fakeprovider.Fault{
		fakeprovider.LoseRequest, fakeprovider.LoseAnswer, fakeprovider.HangUp, fakeprovider.ChargeAndBreak, fakeprovider.Break,
		fakeprovider.Decline, fakeprovider.Throttle,
	}
	for _, order := range orders {
		for range random.IntN(3) {
			b.fakes[profile.Name].Plan(order, faults[random.IntN(len(faults))])
		}
	}
}
