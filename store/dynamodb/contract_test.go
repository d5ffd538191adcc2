package dynamodb_test

import (
	"context"
	"testing"
	"time"

	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/storetest"
)

func TestStore_KeepsTheContract(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) storetest.Backend {
		b := open(t, dynamodb.Config{})
		st := b.Store
		return storetest.Backend{
			Inbox: st, Letters: st, Outbox: st, Operator: st, Records: st, Calls: st, Resolver: st, Repairs: st, Watched: st, Sweeping: st,
			References: true, Amounts: true, Expects: true, Queue: true, Expires: true, Skew: 5 * time.Second, Troubles: b.troubles(),
			Advance: func(_ context.Context, d time.Duration) error {
				st.Advance(d)
				return nil
			},
			Write: func(ctx context.Context, value string) error { return dynamodb.Add(ctx, b.entry(value)) },
			Read:  b.read,
			Abort: func(ctx context.Context) error { return dynamodb.Add(ctx, b.impossible()) },
		}
	})
}
