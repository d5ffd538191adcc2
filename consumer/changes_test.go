package consumer_test

import (
	"context"
	"io"
	"log/slog"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// programStore is one program's store on a database that several share.
type programStore struct{ *memory.Store }

// deploy lets a new program read the topic's one order, and returns how often its handler has run, and the last refusal. The
// program also makes the consumers of others.
func deploy(t *testing.T, database *memory.Store, config consumer.Config, leased bool, others ...string) (runs int, refusal string) {
	t.Helper()
	return deployOn(t, &programStore{database}, config, leased, others...)
}

func deployOn(t *testing.T, st consumer.LeasedStore, config consumer.Config, leased bool, others ...string) (runs int, refusal string) {
	t.Helper()
	for _, name := range others {
		_, err := consumer.New(st, consumer.Config{Name: name, Key: consumer.NoMessages()})
		require.NoError(t, err)
	}
	config.Logger = slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: func(_ []string, attr slog.Attr) slog.Attr {
		if attr.Key == "error" {
			refusal = attr.Value.String()
		}
		return attr
	}}))
	var protector consumer.Protector
	var err error
	if leased {
		protector, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	} else {
		protector, err = consumer.New(st, config)
	}
	require.NoError(t, err)
	topic := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	require.NoError(t, topic.Publish("orders", message.NewMessage("1", []byte(`{"order": "o1", "cents": 5}`))))
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	protected := protector.Middleware(func(*message.Message) ([]*message.Message, error) { runs++; return nil, nil })
	router.AddConsumerHandler("handler", "orders", topic, func(msg *message.Message) error {
		_, err := protected(msg)
		return err
	})
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	require.NoError(t, router.Run(ctx))
	synctest.Wait()
	return runs, refusal
}

var acceptName = regexp.MustCompile(`Accept: "([^"]+)"`)

func TestMiddleware_RefusesAChangeUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	byOrder, byBoth := consumer.JSONFields("order"), consumer.JSONFields("order", "cents")
	for says, change := range map[string]struct {
		from   dedup.Mode
		to     consumer.Config
		leased bool
	}{
		`which consumer "billing" has read`:   {to: consumer.Config{Name: "billing-2", Key: byOrder}},
		`its key was JSONFields("order")`:     {to: consumer.Config{Name: "billing", Key: byBoth}},
		`now is JSONFields("order", "cents")`: {from: dedup.Observe, to: consumer.Config{Name: "billing", Key: byBoth}},
		`consumer "billing" has read, and`:    {from: dedup.Observe, to: consumer.Config{Name: "invoicing", Key: byOrder}},
		"between New and NewLeased":           {to: consumer.Config{Name: "billing", Key: byOrder}, leased: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			database, first := memory.New(), consumer.Config{Name: "billing", Key: byOrder, Mode: change.from}
			runs, refusal := deploy(t, database, first, false)
			require.Equal(t, 1, runs, refusal)
			for range 2 {
				runs, refusal = deploy(t, database, change.to, change.leased)
				require.Zero(t, runs, says)
				require.Contains(t, refusal, says)
			}
			change.to.Accept = acceptName.FindStringSubmatch(refusal)[1:]
			runs, refusal = deploy(t, database, change.to, change.leased)
			require.Equal(t, 1, runs, refusal)

			change.to.Accept = nil
			_, refusal = deploy(t, database, change.to, change.leased)
			require.Empty(t, refusal, "the name is needed only once")
			_, refusal = deploy(t, database, first, false)
			require.Empty(t, refusal, "a rollback")
		})
	}
}

func TestMiddleware_RunsBesideAConsumerThatItsProgramHasOrNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		database, key := memory.New(), consumer.JSONFields("order")
		deploy(t, database, consumer.Config{Name: "billing", Key: key}, false)
		runs, refusal := deploy(t, database, consumer.Config{Name: "shipping", Key: key}, false, "billing")
		require.Equal(t, 1, runs, refusal)
		runs, refusal = deploy(t, database, consumer.Config{Name: "mailing", Key: key, Beside: []string{"billing", "shipping"}}, false)
		require.Equal(t, 1, runs, refusal)
	})
}

func TestMiddleware_WaitsWhileItMayNotReadEarlierDeployments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, config := &loopStore{Store: memory.New(), refusal: store.ErrNoRights}, consumer.Config{Name: "billing", Key: consumer.JSONFields("order")}
		runs, refusal := deployOn(t, st, config, false)
		require.Zero(t, runs)
		require.Contains(t, refusal, store.ErrNoRights.Error())
		st.refusal = nil
		runs, refusal = deployOn(t, st, config, false)
		require.Equal(t, 1, runs, refusal)
	})
}

func TestMiddleware_TakesAFallbackBehindItsKey(t *testing.T) {
	t.Parallel()
	order, cents, id := consumer.JSONFields("order"), consumer.JSONFields("cents"), consumer.MessageUUID()
	for name, change := range map[string]struct {
		mode      dedup.Mode
		from, to  consumer.Keyer
		isRefused bool
	}{
		"one":             {dedup.Enforce, order, consumer.FirstOf(order, id), false},
		"another":         {dedup.Enforce, consumer.FirstOf(order, id), consumer.FirstOf(order, id, cents), false},
		"in front":        {dedup.Enforce, order, consumer.FirstOf(id, order), true},
		"in between":      {dedup.Enforce, consumer.FirstOf(order, id), consumer.FirstOf(order, cents, id), true},
		"after observing": {dedup.Observe, order, consumer.FirstOf(order, id), true},
	} {
		synctest.Test(t, func(t *testing.T) {
			database := memory.New()
			deploy(t, database, consumer.Config{Name: "billing", Key: change.from, Mode: change.mode}, false)
			runs, refusal := deploy(t, database, consumer.Config{Name: "billing", Key: change.to}, false)
			require.Zero(t, runs, name)
			require.Equal(t, change.isRefused, refusal != "", "%s: %s", name, refusal)
		})
	}
}
