//go:build failpoint

package crash_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// shop is a till with a shelf, whose workers sell by a saga.
type shop struct {
	*till
	pg *pgLedger // nil on MongoDB; the random cases need it
	// meanwhile is called every tick while workers are at work. It moves the clocks, so that who has to
	// wait need not do so in real time.
	meanwhile func()
	tick      time.Duration
}

func openShop(t *testing.T) *shop {
	t.Helper()
	on := onPostgres(t)
	b := openShopOn(t, on)
	b.pg = on
	return b
}

func openShopOn(t *testing.T, on ledger) *shop {
	t.Helper()
	b := &shop{till: openTillOn(t, on)}
	b.saga = true
	b.calm()
	return b
}

// calm leaves workers the time for their work, also on a slow machine.
func (b *shop) calm() {
	b.tick, b.meanwhile = 300*time.Millisecond, func() { b.advance(10 * time.Second) }
}

// stock puts so many pieces on the shelf.
func (b *shop) stock(pieces int) { b.ledger.stock(b.t, pieces) }

// shelf is how many are there.
func (b *shop) shelf() int { return b.ledger.shelf(b.t) }

// sell lets workers sell the orders, one for each failpoint, and returns how many were killed there.
func (b *shop) sell(profile provider.Profile, path string, failpoints []string, orders ...string) (killed int) {
	b.t.Helper()
	ended := make(chan error, len(failpoints))
	for _, point := range failpoints {
		worker := b.worker(profile, path, point, orders...)
		require.NoError(b.t, worker.Start())
		go func() { ended <- worker.Wait() }()
	}
	for left := len(failpoints); left > 0; {
		select {
		case err := <-ended:
			left--
			if b.killed(err) {
				killed++
				b.advance(leaseOver)
			}
		case <-time.After(b.tick):
			b.meanwhile()
		}
	}
	return killed
}

// finish sells the orders until their instances have ended or are parked. One that was parked may be
// looked at again when its worker is about to end.
func (b *shop) finish(profile provider.Profile, path string, orders ...string) {
	b.t.Helper()
	b.calm()
	for range 10 {
		b.sell(profile, path, []string{""}, orders...)
		if b.all(orders, func(status store.SagaStatus) bool { return status.Ended() || status.Parked() }) {
			return
		}
	}
}

// all reports whether the instances of all orders are there, and as is.
func (b *shop) all(orders []string, is func(status store.SagaStatus) bool) bool {
	b.t.Helper()
	rows, err := b.pg.db.Pool.Query(b.t.Context(), `SELECT status FROM `+b.pg.table("saga")+` WHERE saga_key = ANY ($1)`, orders)
	require.NoError(b.t, err)
	found, err := pgx.CollectRows(rows, pgx.RowTo[store.SagaStatus])
	require.NoError(b.t, err)
	return len(found) == len(orders) && !slices.ContainsFunc(found, func(status store.SagaStatus) bool { return !is(status) })
}

// account is what became of an order: how often each effect took place.
type account struct {
	status  store.SagaStatus
	effects map[string]int
}

// How an order ends.
var (
	sold      = account{store.SagaCompleted, map[string]int{placed: 1, reserved: 1, charged: 1, confirmed: 1}}
	takenBack = account{store.SagaRolledBack, map[string]int{placed: 1, withdrawn: 1, reserved: 1, released: 1, charged: 1, refunded: 1}}
)

// held is how many pieces the order has.
func (a account) held() int { return a.effects[reserved] - a.effects[released] }

func (b *shop) account(profile provider.Profile, order string) account {
	b.t.Helper()
	found := account{b.ledger.status(b.t, order), make(map[string]int)}
	for _, effect := range b.ledger.written(b.t) {
		if strings.HasPrefix(effect, order+" ") {
			found.effects[strings.TrimPrefix(effect, order)]++
		}
	}
	charges := b.fakes[profile.Name].Charges()
	for _, effect := range []string{charged, refunded} {
		if times := charges[order+effect]; times > 0 {
			found.effects[effect] = times
		}
	}
	return found
}

// wrong says what must not be so, whatever has happened to an order.
func (a account) wrong() string {
	for effect, times := range a.effects {
		if times > 1 {
			return "more than once" + effect
		}
	}
	for undone, done := range map[string]string{withdrawn: placed, released: reserved, refunded: charged} {
		switch left := a.effects[done] - a.effects[undone]; {
		case left < 0:
			return "not" + done + " but" + undone
		case left > 0 && a.status == store.SagaRolledBack:
			return "rolled back, and not" + undone
		}
	}
	switch {
	case !a.status.Ended() && !a.status.Parked():
		return "neither ended nor parked"
	case a.status == store.SagaCompleted && !maps.Equal(a.effects, sold.effects):
		return "completed, and not" + confirmed
	case a.status != store.SagaCompleted && a.effects[confirmed] > 0:
		return "not completed, and" + confirmed
	}
	return ""
}

// histories are what has happened to the orders' instances.
func (b *shop) histories(orders ...string) string {
	b.t.Helper()
	rows, err := b.pg.db.Pool.Query(b.t.Context(), `
SELECT format('%s: %s %s %s, undoing %s, after %s: %s %s', saga_key, log.version, event, log.step, log.undoing, log.attempts, log.status, reason)
FROM `+b.pg.table("saga_log")+` AS log
JOIN `+b.pg.table("saga")+` AS saga ON id = saga_id
WHERE saga_key = ANY ($1)
ORDER BY saga_key, log.version`, orders)
	require.NoError(b.t, err)
	entries, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(b.t, err)
	return "\n" + strings.Join(entries, "\n")
}
