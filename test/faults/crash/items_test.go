//go:build failpoint && !noredis && !nodynamodb

package crash_test

import (
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

func TestPay_OnRedisChargesOnceOrIsParked(t *testing.T) {
	t.Parallel()
	mishaps(openTillOnRedis).together(t)
}

func TestPay_OnDynamoDBChargesOnceOrIsParked(t *testing.T) {
	t.Parallel()
	mishaps(func(t *testing.T) *till { return openTillOn(t, inDynamoDB(t)) }).together(t)
}

// mishaps are the cases in which a worker that pays is killed, frozen or cut off.
func mishaps(open func(*testing.T) *till) cases {
	all := make(cases)
	for path, want := range map[string]books{
		"repeat": {charged: 1, paid: 1}, "reconcile": {charged: 1, paid: 1}, "manual": {charged: 1, class: string(dedup.ClassIndeterminate)},
	} {
		for at, point := range payPoints {
			all["killed/"+path+"/"+point] = func(t *testing.T) { killPaying(t, open(t), provider.StripeV1(), path, at) }
		}
		all["frozen/"+path] = func(t *testing.T) { freezePaying(t, open(t), path, want) }
		all["cut off/"+path] = func(t *testing.T) { cutPaying(t, open(t), path, want) }
	}
	return all
}

// cutPaying cuts a worker off from its store while the provider has its call, until another has taken over.
func cutPaying(t *testing.T, b *till, path string, want books) {
	t.Helper()
	at, err := url.Parse(b.ledger.site().DSN)
	require.NoError(t, err)
	line, err := rig.OpenLine(t.Context(), at.Host)
	require.NoError(t, err)
	at.Host = line.Address().String()
	b.detour = at.String()
	told := outlast(t, b, path, want, func(*os.Process) (resume func()) {
		b.detour = ""
		line.Cut(true)
		return func() {
			require.Eventually(t, func() bool { return line.Hindered() > 0 }, patience, time.Millisecond)
			line.Cut(false)
		}
	})
	require.NotContains(t, strings.Fields(told), "claimed", "its success is dropped")
}

// A dead worker's marker runs out in real time here.
func TestCrash_OnDynamoDB(t *testing.T) {
	t.Parallel()
	all := make(cases)
	bed := func(t *testing.T) *bed { return setupOn(t, inDynamoDB(t), brokers.NATS) }
	for _, point := range points {
		all["what is left/"+point] = func(t *testing.T) { killWithOneOrder(t, bed(t), point) }
		all["each order once/"+point] = func(t *testing.T) { killAmongOrders(t, bed(t), point) }
	}
	for name, run := range failures {
		if !strings.Contains(name, "transient") { // no role shows the attempts
			all["failures/"+name] = func(t *testing.T) { run(t, bed(t)) }
		}
	}
	all.together(t)
}
