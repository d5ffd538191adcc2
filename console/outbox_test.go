package console_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// deleted is a broker whose only stream is gone.
type deleted struct{}

func (deleted) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 1, func(store.Outgoing) error {
		return fmt.Errorf("%w: no response from stream", outbox.ErrTopicOutage)
	})
}

func TestOutbox_AnUnavailableTopicIsNamedAndIsOneCause(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	d := &desk{Shop: &brokenshop.Shop{}, t: t, db: db, store: &hooked{Store: st}}
	d.serve()
	relay, err := outbox.NewRelay(st, deleted{}, outbox.RelayConfig{
		PollMax: 10 * time.Millisecond, RetryMin: time.Minute, RetryMax: time.Minute, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx) }()
	defer func() { stop(); require.NoError(t, <-ended) }()
	for _, says := range []string{"1 parked message", "2 parked messages"} { // the second is not tried
		require.NoError(t, pgx.BeginFunc(ctx, db.Pool, func(tx pgx.Tx) error {
			return outbox.Append(ctx, st.Tx(tx), outbox.Message{Topic: "invoices"})
		}))
		d.await("outbox", says)
	}

	page := text(d.get("outbox"))
	require.Contains(t, page, "Topic invoices is unavailable topic is unavailable: no response from stream")
	require.Contains(t, page, "2 waiting. Restore the topic")
	require.Equal(t, 1, strings.Count(page, "A dropped message is deleted"))
	require.NotContains(t, page, "waits for its topic")
	_, err = db.Pool.Exec(ctx, `UPDATE `+db.Schema+`.outbox_parked SET parked_at = parked_at - interval '2 minutes'`)
	require.NoError(t, err)
	d.await("", "Topic invoices is unavailable")
	require.Regexp(t, `Topic invoices is unavailable relay: 2 messages .* Urgent\. Messages wait`, text(d.get("")))
}

func TestNow_TheLinkToTheCausesHasTheirCommand(t *testing.T) {
	t.Parallel()
	require.Regexp(t, `drop them\. oncebox dead causes [^.]* See the causes`, text(setup(t, brokenshop.Config{}).get("")))
}
