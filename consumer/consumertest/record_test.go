package consumertest_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

type visitEnded struct {
	Visit string `json:"visit" once:"key,nofingerprint"`
}

type surveyDue struct {
	Visit string `json:"visit" once:"key,nofingerprint"`
}

func askLater(ctx context.Context, _ *memory.Tx, e visitEnded) error {
	return oncebox.Publish(ctx, "surveys", surveyDue(e), func(m *outbox.Message) { m.Delay = time.Hour })
}

func TestAskLater(t *testing.T) {
	t.Parallel()
	ctx, recorded := consumertest.Record(t, nil)
	require.NoError(t, askLater(ctx, nil, visitEnded{"v1"}))
	sent := recorded.Published()
	require.Len(t, sent, 1)
	require.Equal(t, surveyDue{"v1"}, sent[0].Value)
	require.Equal(t, time.Hour, sent[0].Delay)
}

func TestRecord_CancelsWhatItHasDelayed(t *testing.T) {
	t.Parallel()
	ctx, recorded := consumertest.Record(t, nil)
	require.NoError(t, askLater(oncebox.ContextOf(ctx, 0), nil, visitEnded{"v1"}))
	require.NoError(t, askLater(ctx, nil, visitEnded{"v2"}))
	require.NoError(t, oncebox.Publish(ctx, "surveys", surveyDue{"v1"}))
	which := outbox.Delayed{Topic: "surveys", Key: "v1"}
	for _, want := range []int{1, 0} {
		canceled, err := oncebox.Cancel(ctx, which)
		require.NoError(t, err)
		require.Equal(t, want, canceled)
	}
	require.Equal(t, []outbox.Delayed{which, which}, recorded.Canceled())
	require.Len(t, recorded.Published(), 3)
	require.JSONEq(t, `{"visit":"v1"}`, string(recorded.Published()[0].Payload))
}

func TestRecord_RefusesWhatAServiceWould(t *testing.T) {
	t.Parallel()
	ctx, recorded := consumertest.Record(t, nil)
	require.ErrorContains(t, askLater(ctx, nil, visitEnded{}), "publish consumertest_test.surveyDue")
	require.ErrorIs(t, oncebox.Publish(ctx, "", surveyDue{"v1"}), store.ErrMessage)
	_, err := oncebox.Cancel(ctx, outbox.Delayed{Topic: "surveys"})
	require.ErrorIs(t, err, store.ErrMessage)
	require.Empty(t, recorded.Published())
	require.Empty(t, recorded.Canceled())
}

func TestRecord_EncodesAsTheServiceDescribes(t *testing.T) {
	t.Parallel()
	s := oncebox.New(oncebox.On(memory.Backend{Store: memory.New()}), oncebox.Config{})
	oncebox.Describe(s, oncebox.Type[surveyDue]{Tenant: func(surveyDue) string { return "acme" }})
	ctx, recorded := consumertest.Record(t, s)
	require.NoError(t, askLater(ctx, nil, visitEnded{"v1"}))
	require.Equal(t, dedup.JoinParts("acme", "v1"), recorded.Published()[0].Key)
}

func TestPublish_NamesRecordOutsideAService(t *testing.T) {
	t.Parallel()
	_, canceling := oncebox.Cancel(t.Context(), outbox.Delayed{})
	for _, err := range []error{askLater(t.Context(), nil, visitEnded{"v1"}), canceling} {
		require.ErrorIs(t, err, store.ErrNoTx)
		require.ErrorContains(t, err, "consumertest.Record")
		require.NotContains(t, err.Error(), "TxFrom")
	}
}
