package brokenshop

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Lane is an ordering key of the topic "orders", whose messages are put into a store as a consumer that defers does.
type Lane struct {
	// Consumer is the consumer's name, and Key the ordering key.
	Consumer, Key string
}

// Retrier returns the subscription that retries the lane.
func (l Lane) Retrier() store.Retrier {
	return store.Retrier{Consumer: store.Consumer{Name: l.Consumer, Retention: 24 * time.Hour}, Topic: "orders"}
}

// Message returns one of its messages. Its ID and its idempotency key are like "key-0", and its payload is "secret key".
func (l Lane) Message(number int) store.Deferred {
	id := fmt.Sprint(l.Key, "-", number)
	claim, err := dedup.NewClaimID(l.Consumer, dedup.Key{Scope: dedup.Global, ID: id})
	if err != nil {
		panic(err)
	}
	lane, of := sha256.Sum256([]byte(dedup.JoinParts(l.Consumer, l.Key))), l.Retrier()
	return store.Deferred{
		ID: claim, Lane: [16]byte(lane[:16]), Consumer: of.Consumer, ClaimID: claim, Topic: of.Topic, MessageID: id, Payload: []byte("secret " + l.Key),
	}
}

// Defer stores the messages from 0 to last. The first is due after delay.
func (l Lane) Defer(ctx context.Context, st store.Deferring, last int, delay time.Duration) error {
	for number := range last + 1 {
		if _, err := st.Defer(ctx, l.Message(number), delay); err != nil {
			return err
		}
	}
	return nil
}

// Holding is the part of a store that [Lane.Hold] needs.
type Holding interface {
	store.Inbox
	store.Deferring
}

// Hold makes message 0 a dead letter that holds the lane, with the messages from 1 to last behind it.
func (l Lane) Hold(ctx context.Context, st Holding, last int) (letter dedup.ClaimID, err error) {
	first := l.Message(0)
	dead := store.DeadLetter{
		Consumer: first.Consumer, ClaimID: first.ClaimID, Reason: "account is closed", Topic: first.Topic, MessageID: first.MessageID,
		Payload: first.Payload, Holds: &first,
	}
	claim := store.Claim{ID: first.ClaimID, Consumer: first.Consumer}
	if _, err := st.Fail(ctx, store.Failure{Claim: claim, Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: dead}); err != nil {
		return letter, err
	}
	return dead.ID(), l.Defer(ctx, st, last, 0)
}
