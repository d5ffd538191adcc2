package store

import (
	"context"

	"github.com/oncebox/oncebox/dedup"
)

type sagaKey struct{}

// ForSaga returns a context for work on behalf of a saga instance. Records taken with it are kept until the instance
// ends, however long that takes, because it may need them again.
func ForSaga(ctx context.Context, instance dedup.ClaimID) context.Context {
	return context.WithValue(ctx, sagaKey{}, instance)
}

// SagaOf returns the instance set by [ForSaga], or zero.
func SagaOf(ctx context.Context) dedup.ClaimID {
	instance, _ := ctx.Value(sagaKey{}).(dedup.ClaimID)
	return instance
}
