//go:build failpoint && !nomongodb

package crash_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func TestCrash_OnMongoDB(t *testing.T) {
	t.Parallel()
	all := make(cases)
	for name, on := range map[string]*deployment{"replica set": replicaSet, "sharded": cluster} {
		bed := func(t *testing.T, broker string) *bed { return setupOn(t, on.ledger(t), broker) }
		for _, point := range points {
			all[name+"/what is left/"+point] = func(t *testing.T) { killWithOneOrder(t, bed(t, brokers.NATS), point) }
		}
		// One transaction at a time, and in order, on the replica set; several at once on the cluster.
		broker := map[bool]string{false: brokers.Kafka, true: brokers.NATS}[on.sharded]
		for point, death := range dieInBatches {
			all[name+"/batches/"+point] = func(t *testing.T) { killInBatch(t, bed(t, broker), death, broker == brokers.Kafka) }
		}
	}
	bed := func(t *testing.T) *bed { return setupOn(t, replicaSet.ledger(t), brokers.NATS) }
	for _, point := range points {
		all["replica set/each order once/"+point] = func(t *testing.T) { killAmongOrders(t, bed(t), point) }
	}
	for name, run := range failures {
		all["replica set/failures/"+name] = func(t *testing.T) { run(t, bed(t)) }
	}
	all.together(t)
}

func TestPay_OnMongoDBKilledAnywhereChargesOnceOrIsParked(t *testing.T) {
	t.Parallel()
	all := make(cases)
	anywhere := func(profile provider.Profile, path string) {
		all[profile.Name+"/"+path] = func(t *testing.T) {
			b := openTillOn(t, replicaSet.ledger(t))
			for at, point := range payPoints {
				t.Run(point, func(t *testing.T) { killPaying(t, b, profile, path, at) })
			}
		}
	}
	for _, path := range paths {
		anywhere(provider.StripeV1(), path)
	}
	anywhere(provider.CheckoutCom(), "repeat") // which depends on the stored outcome of the call

	// The dead worker's transaction holds the record, so its lease has to run out in real time.
	all["in the settlement"] = func(t *testing.T) {
		on, stripe, order := replicaSet.ledger(t), provider.StripeV1(), "order 0"
		b := openTillOn(t, on)
		b.lease = 5 * time.Second
		require.True(t, b.run(stripe, "repeat", failpoint.Written, order))
		require.Equal(t, books{charged: 1}, b.books(stripe, order), "right after the kill")
		require.Eventually(t, func() bool {
			now, err := replicaSet.store.Now(t.Context())
			if err != nil {
				return false
			}
			over := on.consumers()
			over["locked_until"] = bson.M{"$lt": now.UnixMicro()}
			is, _ := on.has(t.Context(), "oncebox_records", over)
			return is
		}, patience, 100*time.Millisecond)
		b.lease = 0
		require.False(t, b.run(stripe, "repeat", "", order))
		require.Equal(t, books{charged: 1, paid: 1}, b.books(stripe, order))
	}
	all.together(t)
}

// Each worker is killed with an order of its own, and a last one finishes them all. So the transactions that they leave
// behind end together. No other test on MongoDB may use the outbox, which the database has only once.
func TestSaga_OnMongoDBKilledAtItsPointsDoesAndUndoesEachStepOnce(t *testing.T) {
	t.Parallel()
	on, stripe := replicaSet.ledger(t), provider.StripeV1()
	b := openShopOn(t, on)
	const pieces = 100
	b.stock(pieces)
	want := make(map[string]account)
	var orders []string
	for _, death := range []struct {
		point, kind string
		hit         int
	}{
		{failpoint.SagaTaken, "", 1},
		{failpoint.SagaSaved, "", 1},            // placed
		{failpoint.SagaWritten, "", 1},          // placing
		{failpoint.SagaWritten, "", 2},          // with a command
		{failpoint.SagaPerformed, "", 1},        // charged
		{failpoint.SagaPerformed, cancelled, 2}, // refunded
		{failpoint.SagaWritten, cancelled, 5},   // withdrawing
		{failpoint.SagaAnswered, cancelled, 2},  // released
	} {
		point := fmt.Sprint(death.point, ":", death.hit)
		order := point + death.kind
		orders, want[order] = append(orders, order), map[string]account{"": sold, cancelled: takenBack}[death.kind]
		require.True(t, b.run(stripe, "repeat", point, order), order)
		require.False(t, on.status(t, order).Ended(), "%s: right after the kill", order)
		// The next worker gets the outbox at once, and leaves this instance to its lease.
		on.hasten(t, "oncebox_buckets", bson.M{}, "until", leaseOver)
		on.hasten(t, "oncebox_relays", bson.M{}, "until", leaseOver)
	}
	b.advance(leaseOver)
	b.sell(stripe, "repeat", []string{""}, orders...)

	left := pieces
	for _, order := range orders {
		require.Equal(t, want[order], b.account(stripe, order), order)
		left -= want[order].held()
	}
	require.Equal(t, left, b.shelf())
	require.Empty(t, on.letters(t))
}
