package handlers_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// signedAtCommit notes on each invoice as whom its deferred trigger ran.
const signedAtCommit = `
CREATE FUNCTION obey(command text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE command; END $$;
CREATE FUNCTION sign() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  UPDATE invoice SET note = session_user || '/' || current_user WHERE order_id = NEW.order_id; RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER sign AFTER INSERT ON invoice INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION sign();
GRANT ALL ON invoice TO PUBLIC`

func TestSessionAuthorization_OfAHandlerKeepsNoEventBackAndEndsWithItsTransaction(t *testing.T) {
	t.Parallel()
	switches := map[string][]string{
		"o1": {`SET LOCAL SESSION AUTHORIZATION {acme}`},
		"o2": {`SET SESSION AUTHORIZATION {acme}`},
		"o3": {`SELECT set_config('session_authorization', '{acme}', false)`},
		"o4": {`SET SESSION AUTHORIZATION {acme}`, `SAVEPOINT part`},
		"o5": {`SET SESSION AUTHORIZATION {acme}`, `SET ROLE pg_monitor`, `SAVEPOINT part`},
		"o6": {`SELECT obey('SET SESSION AUTHORIZATION {acme}')`},
		"o7": nil,
	}
	for _, wiring := range []string{"pgx singly", "pgx batched", "sql singly"} {
		t.Run(wiring, func(t *testing.T) {
			b := copiedBed(t, signedAtCommit)
			b.tenantRole()
			b.exec(`GRANT pg_monitor TO {db}_acme`)
			acme, service := b.name+"_acme", b.list(`SELECT session_user`)
			var st eitherStore
			var userAfter func() (string, error)
			const who = `SELECT session_user || '/' || current_user`
			if wiring == "sql singly" {
				onSQL, pool := b.sqlStore()
				pool.SetMaxOpenConns(1)
				st, userAfter = onSQL, func() (user string, err error) {
					err = pool.QueryRowContext(t.Context(), who).Scan(&user)
					return user, err
				}
			} else {
				pool := b.pool(func(c *pgxpool.Config) { c.MaxConns = 1 })
				onPgx, err := postgres.New(pool, postgres.Config{})
				require.NoError(t, err)
				st, userAfter = onPgx, func() (user string, err error) {
					err = pool.QueryRow(t.Context(), who).Scan(&user)
					return user, err
				}
			}
			b.publish("o7", "o1", "o2", "o3", "o4", "o6", "o5")
			b.consume(st, map[bool]int{false: 1, true: 100}[wiring == "pgx batched"], func(ctx context.Context, msg *message.Message) error {
				for _, statement := range switches[id(msg)] {
					if err := runOnEither(ctx, strings.ReplaceAll(statement, "{acme}", acme)); err != nil {
						return err
					}
				}
				event := message.NewMessage(id(msg), nil)
				event.SetContext(ctx)
				return errors.Join(outbox.NewPublisher(st).Publish("invoices", event), runOnEither(ctx, bill, id(msg)))
			}, oneAttempt)
			require.Equal(t, "o1 o2 o3 o4 o5 o6 o7", b.list(`SELECT message_id FROM oncebox.outbox`))
			require.Equal(t, "o1=a/a o2=a/a o3=a/a o4=a/a o5=a/pg_monitor o6=a/a o7="+service+"/"+service, strings.ReplaceAll(b.notes(), acme, "a"))
			user, err := userAfter()
			require.NoError(t, err)
			require.Equal(t, service+"/"+service, user)
		})
	}
}
