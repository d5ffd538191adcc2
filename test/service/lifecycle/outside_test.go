package lifecycle_test

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// outside is like the backend of another module, which can't know that a handler runs for a rebuild.
type outside struct{ *postgres.Store }

func (outside) Prepare(context.Context) error              { return nil }
func (outside) TxFrom(ctx context.Context) (pgx.Tx, error) { return postgres.TxFrom(ctx) }

func (o outside) Append(ctx context.Context, messages ...store.Message) error {
	return o.Store.Append(rebuild.With(ctx, nil), messages...)
}

// write books a line, and sends its event. The ways to send take turns.
func (o outside) write(ctx context.Context, tx pgx.Tx, l line) error {
	if _, err := tx.Exec(ctx, writeLine, l.Consumer, l.Number, l.Account, l.Started, l.Redelivered); err != nil {
		return err
	}
	switch event := []byte(strconv.Itoa(l.Number)); l.Number % 3 {
	case 0:
		return oncebox.Publish(ctx, "events", event)
	case 1:
		return outbox.Append(ctx, o, outbox.Message{Topic: "events", Payload: event})
	default:
		return outbox.NewPublisher(o).Publish("events", message.NewMessageWithContext(ctx, "", event))
	}
}

func TestRebuild_OnAnOutsideBackendSendsEachEventOnce(t *testing.T) {
	b := setup(t, onNATS)
	inner, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.Schema})
	require.NoError(t, err)
	st, original := outside{inner}, role{Name: billing, plans: true}
	for _, one := range []role{original, rebuildOf(original)} {
		b.send(6)
		p := b.begin([]role{one}, func(ctx context.Context, deployed program, p *process) error {
			return serve(ctx, deployed, p, oncebox.On(st), st.write)
		}).says(working)
		b.handlesFrom(one.Name, 1)
		p.stop()
		require.Equal(t, one.Name != billing, strings.Contains(p.String(), "passes straight to this backend"))
	}
	b.hasSentOnce(original)
}
