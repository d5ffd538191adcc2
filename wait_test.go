package oncebox_test

import (
	"context"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// inMemory is the memory store as the backend of a service.
type inMemory struct {
	*memory.Store
	otherRoles
}

// otherRoles stands in for the roles that the memory store lacks, and that a start does not call.
type otherRoles struct{ oncebox.Backend[*memory.Tx] }

func (inMemory) Prepare(context.Context) error                  { return nil }
func (inMemory) Check(context.Context, store.Use) error         { return nil }
func (inMemory) TxFrom(ctx context.Context) (*memory.Tx, error) { return memory.TxFrom(ctx) }

func TestRun_WaitsForItsBrokerAsLongAsItsConsumerAlwaysHas(t *testing.T) {
	t.Parallel()
	type Ordered struct {
		ID string `once:"key,nofingerprint"`
	}
	const deadline = time.Hour
	for name, c := range map[string]struct {
		contract string
		want     time.Duration
	}{
		"a new one":       {"", 2 * time.Minute},
		"one of a31056e4": {`{"reading":"lenient"}`, 2 * time.Minute},
		"one of e0af4f26": {`{"deployments":[{"topic":"orders","group":"billing","keys":{"Ordered":"\"ID\""},"started":1}]}`, deadline},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := inMemory{Store: memory.New()}
				if c.contract != "" {
					require.NoError(t, st.SaveContract(t.Context(), store.Contract{Consumer: "billing", Revision: 1, Terms: []byte(c.contract)}))
				}
				down := pubsub.Broker{Horizon: time.Hour, Subscriber: func(string) (message.Subscriber, error) { return nil, io.EOF }}
				s := oncebox.New(oncebox.On[*memory.Tx](st), oncebox.Config{Broker: down, NoRelay: true, NoSignals: true, NoMetrics: true, Logger: slog.New(slog.DiscardHandler)})
				oncebox.Handle(s, "billing", "orders", func(context.Context, *memory.Tx, Ordered) error { return nil })
				ctx, cancel := context.WithTimeout(t.Context(), deadline)
				defer cancel()
				began := time.Now()
				require.ErrorIs(t, s.Run(ctx), io.EOF)
				require.InDelta(t, c.want, time.Since(began), float64(5*time.Second))
			})
		})
	}
}
