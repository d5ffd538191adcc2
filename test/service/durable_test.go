package service_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// noteCommits has each transaction that writes to a table of the store note its synchronous_commit at COMMIT.
const noteCommits = `
CREATE TABLE public.commits (written text, setting text);
CREATE FUNCTION public.note_commit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO public.commits VALUES (TG_TABLE_NAME, current_setting('synchronous_commit'));
  RETURN NULL;
END $$`

func TestService_WaitsForTheDiskWhereSynchronousCommitIsOff(t *testing.T) {
	b := setup(t)
	pool := b.db.PoolFor("lax", func(c *pgxpool.Config) { c.ConnConfig.RuntimeParams["synchronous_commit"] = "off" })
	t.Cleanup(pool.Close)
	s := open(b, oncebox.Pool(pool, postgres.Config{Schema: b.db.Schema}), b.config(tables()))
	oncebox.Handle(s.Service, "billing", "orders", nothing[OrderPlaced])
	oncebox.Handle(s.Service, "refusing", "orders", func(context.Context, pgx.Tx, OrderPlaced) error { return dedup.Permanent(errors.New("no")) })
	oncebox.HandleLeased(s.Service, "paying", "orders", consumer.SafeToRepeat(time.Hour), func(context.Context, OrderPlaced) (int, error) { return 0, nil }, nil)
	oncebox.HandleAll(s.Service, "counting", "orders", func(context.Context, pgx.Tx, []OrderPlaced) error { return nil })
	endpoint := addEndpoint(s.Service, "ordering")
	hook := s.Webhook(webhook.Config{Name: "gitlab", Topic: "hooks", Sender: webhook.GitLab("a-token-for-the-test")})
	s.start()
	b.exec(noteCommits)
	written := []string{"dead_letter", "idempotency_store", "inbox", "outbox_delayed", "saga"}
	for _, table := range written {
		b.exec(`CREATE CONSTRAINT TRIGGER noted AFTER INSERT OR UPDATE ON ` + pgx.Identifier{b.db.Schema, table}.Sanitize() +
			` DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.note_commit()`)
	}
	endpoint.ServeHTTP(httptest.NewRecorder(), ordering("o1")())
	hook.ServeHTTP(httptest.NewRecorder(), gitLabPush("1"))
	require.NoError(t, startSaga(t, s, dedup.Key{Scope: dedup.Global, ID: "o1"}, dedup.Schema{}, OrderPlaced{"o1", 700}))
	require.NoError(t, pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
		return s.PublishTx(t.Context(), tx, "reminders", OrderPlaced{"o1", 700}, func(m *outbox.Message) { m.Delay = time.Hour })
	}))
	s.insert(`{}`, sale)
	for _, outcome := range []string{"billing claimed", "refusing dead", "paying claimed", "counting claimed"} {
		s.await(outcome, 1)
	}
	var flushed, unflushed []string
	require.NoError(t, b.db.Pool.QueryRow(t.Context(), `
		SELECT array_agg(DISTINCT written) FILTER (WHERE setting = 'on'), array_agg(DISTINCT written) FILTER (WHERE setting <> 'on')
		FROM public.commits`).Scan(&flushed, &unflushed))
	require.Empty(t, unflushed)
	require.Equal(t, written, flushed)
}
