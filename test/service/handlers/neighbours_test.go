package handlers_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	tenantColumn = `ALTER TABLE invoice ALTER note SET DEFAULT current_setting('shop.tenant', true)`
	enterTenant  = `CREATE FUNCTION enter_tenant(name text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('shop.tenant', name, true) $$`
)

func leavesNoState(c *consumer.Config) { c.HandlerLeavesNoState = true }

func billEach(ctx context.Context, msg *message.Message) error { return run(ctx, bill, id(msg)) }

func TestBatch_TenantOfOneMessageIsNotThatOfTheNext(t *testing.T) {
	t.Parallel()
	const (
		visit    = `CREATE TABLE visit (name text)`
		onInsert = `CREATE FUNCTION visited() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM enter_tenant('acme'); RETURN NULL; END $$`
	)
	for name, way := range map[string]struct {
		enter  string
		tables []string
	}{
		"set_config":       {enter: `SELECT set_config('shop.tenant', 'acme', true)`},
		"second statement": {enter: `SELECT ';'; /* ; */ SET LOCAL shop.tenant = 'acme'`},
		"DO":               {enter: `DO $$ BEGIN SET LOCAL shop.tenant = 'acme'; END $$`},
		"function":         {enter: `SELECT public."enter_tenant"('acme')`},
		"function with SET": {`CALL Enter()`, []string{
			`CREATE PROCEDURE enter() LANGUAGE plpgsql AS $$ BEGIN IF true THEN SET LOCAL shop.tenant = 'acme'; END IF; END $$`}},
		"dynamic SQL": {`SELECT enter()`, []string{
			`CREATE FUNCTION enter() RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE 'SE' || 'T LOCAL shop.tenant = acme'; END $$`}},
		"parsed function": {`SELECT enter()`, []string{`CREATE FUNCTION enter() RETURNS text RETURN set_config('shop.tenant', 'acme', true)`}},
		"trigger": {`INSERT INTO visit VALUES ('')`, []string{
			visit, onInsert, `CREATE TRIGGER visited AFTER INSERT ON visit FOR EACH ROW EXECUTE FUNCTION visited()`}},
		"trigger of a partition": {`INSERT INTO visit VALUES ('')`, []string{
			visit + ` PARTITION BY LIST (name)`, `CREATE TABLE rest PARTITION OF visit DEFAULT`,
			onInsert, `CREATE TRIGGER visited AFTER INSERT ON rest FOR EACH ROW EXECUTE FUNCTION visited()`}},
		"cascade": {`DELETE FROM guest`, []string{
			`CREATE TABLE guest (name text PRIMARY KEY)`, `CREATE TABLE visit (name text REFERENCES guest ON DELETE CASCADE)`,
			`INSERT INTO guest VALUES (''); INSERT INTO visit VALUES ('')`,
			onInsert, `CREATE TRIGGER visited AFTER DELETE ON visit FOR EACH ROW EXECUTE FUNCTION visited()`}},
		"default":  {`INSERT INTO visit DEFAULT VALUES`, []string{`CREATE TABLE visit (name text DEFAULT enter_tenant('acme'))`}},
		"view":     {`TABLE door`, []string{`CREATE VIEW door AS SELECT set_config('shop.tenant', 'acme', true)`}},
		"operator": {`SELECT ## 'acme'`, []string{`CREATE OPERATOR ## (RIGHTARG = text, FUNCTION = enter_tenant)`}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBed(t, append([]string{tenantColumn, enterTenant}, way.tables...)...)
			b.publish("o1", "o2", "o3:acme", "o4", "o5")
			b.consume(b.store(), 100, func(ctx context.Context, msg *message.Message) error {
				if tag(msg) != "" {
					if err := run(ctx, way.enter); err != nil {
						return err
					}
				}
				return run(ctx, bill, id(msg))
			})
			require.Equal(t, "o1= o2= o3=acme o4= o5=", b.notes())
			require.Len(t, b.whyOneByOne(), 1)
			require.Contains(t, b.whyOneByOne()[0], "HandlerLeavesNoState")
			require.Equal(t, name != "operator", b.shared(), "other messages share a transaction, if their statements can't reach it")
		})
	}
}

func TestBatch_IsMadeBesideWhatTheHandlerDoesNotUse(t *testing.T) {
	b := newBed(t, tenantColumn, enterTenant, `CREATE TABLE other (id int UNIQUE INITIALLY DEFERRED)`,
		`CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE invoice SET note = 'set' WHERE false; RETURN NULL; END $$`,
		`CREATE TRIGGER touch AFTER INSERT ON invoice FOR EACH ROW EXECUTE FUNCTION touch()`)
	b.publish("o1", "o2", "o3")
	b.consume(b.store(), 100, func(ctx context.Context, msg *message.Message) error {
		return run(ctx, bill+` -- not other`+"\n"+`RETURNING 'enter_tenant; SET', $x$ other $x$`, id(msg))
	})
	require.True(t, b.shared(), "%v", b)
	require.Empty(t, b.whyOneByOne())
}

func TestBatch_NoticesAFunctionThatIsReplacedWhileItRuns(t *testing.T) {
	b := newBed(t, tenantColumn, `CREATE FUNCTION enter_tenant(name text) RETURNS text LANGUAGE sql AS $$ SELECT name $$`)
	st := b.store()
	handle := func(ctx context.Context, msg *message.Message) error {
		return errors.Join(run(ctx, `SELECT enter_tenant($1) WHERE $1 <> ''`, tag(msg)), run(ctx, bill, id(msg)))
	}
	b.publish("o1", "o2", "o3")
	b.consume(st, 100, handle)
	require.True(t, b.shared())
	b.exec(strings.Replace(enterTenant, "CREATE", "CREATE OR REPLACE", 1))
	b.publish("o4", "o5:acme", "o6")
	b.consume(st, 100, handle)
	require.Equal(t, "o1= o2= o3= o4= o5=acme o6=", b.notes())
}

func TestBatch_OnDatabaseSQLNeedsThePromise(t *testing.T) {
	t.Parallel()
	for _, promised := range []bool{false, true} {
		t.Run(fmt.Sprint("promised=", promised), func(t *testing.T) {
			b := newBed(t)
			b.publish("o1", "o2", "o3", "o4")
			st, _ := b.sqlStore()
			b.consume(st, 100, func(ctx context.Context, msg *message.Message) error { return postgres.Queue(ctx, bill, id(msg)) },
				func(c *consumer.Config) { c.HandlerLeavesNoState = promised })
			require.Equal(t, "o1 o2 o3 o4", b.invoices())
			require.Equal(t, promised, b.shared())
			require.Equal(t, promised, len(b.whyOneByOne()) == 0, "%v", b)
		})
	}
}

func TestHandleAll_DeferredConstraintJudgesEachMessage(t *testing.T) {
	b := newBed(t, `CREATE TABLE customer (name text PRIMARY KEY)`, `ALTER TABLE invoice ADD FOREIGN KEY (note) REFERENCES customer INITIALLY DEFERRED`)
	b.publish("o1:o1", "o2:o3", "o3:o3") // o2 names a customer that only o3 brings
	c := b.consumer(b.store(), "billing")
	b.route(100, func(router *message.Router, sub message.Subscriber) {
		router.AddConsumerHandler("billing", "orders", sub, c.HandleAll(func(ctx context.Context, all []*message.Message) (err error) {
			for _, msg := range all {
				err = errors.Join(err, run(ctx, `INSERT INTO invoice VALUES ($1, $2)`, id(msg), tag(msg)), run(ctx, `INSERT INTO customer VALUES ($1)`, id(msg)))
			}
			return err
		}))
	})
	require.Equal(t, "o1 o3; dead: o2", b.invoices()+"; dead: "+b.dead())
	require.Contains(t, b.whyOneByOne()[0], "public.invoice, which has a deferred constraint")
}

func TestBatch_DeferredTriggerSeesTheTenantOfItsOwnMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t, `CREATE TABLE audit (line text)`,
			`CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			   INSERT INTO audit VALUES (NEW.order_id || '=' || coalesce(current_setting('shop.tenant', true), '')); RETURN NULL; END $$`,
			`CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON invoice INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit()`)
		b.publish("o1", "o2", "o3:zeta")
		b.consume(b.store(), batch, func(ctx context.Context, msg *message.Message) error {
			if tag(msg) != "" {
				if err := run(ctx, `SELECT set_config('shop.tenant', $1, true)`, tag(msg)); err != nil {
					return err
				}
			}
			return run(ctx, bill, id(msg))
		})
		require.Equal(t, "o1= o2= o3=zeta", b.list(`SELECT line FROM audit`))
	})
}

func TestBatch_DeferredConstraintJudgesEachMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t, `CREATE TABLE entry (order_id text, cents int)`,
			`CREATE FUNCTION covered() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			   IF (SELECT sum(cents) FROM entry) < 0 THEN RAISE check_violation; END IF; RETURN NULL; END $$`,
			`CREATE CONSTRAINT TRIGGER covered AFTER INSERT ON entry INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION covered()`)
		b.publish("o1:10", "o2:-500", "o3:900")
		b.consume(b.store(), batch, func(ctx context.Context, msg *message.Message) error {
			return run(ctx, `INSERT INTO entry VALUES ($1, $2::text::int)`, id(msg), tag(msg))
		})
		require.Equal(t, "o1 o3; dead: o2", b.list(`SELECT order_id FROM entry`)+"; dead: "+b.dead())
	})
}

func TestBatch_EventKeepsThePayloadThatWasPublished(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3", "o4")
		st := b.store()
		events := outbox.NewPublisher(st)
		var buffer bytes.Buffer // one handler runs at a time
		b.consume(st, batch, func(ctx context.Context, msg *message.Message) error {
			buffer.Reset()
			fmt.Fprint(&buffer, id(msg))
			event := message.NewMessage("", buffer.Bytes())
			event.SetContext(ctx)
			return events.Publish("invoices", event)
		})
		require.Equal(t, "o1 o2 o3 o4", b.list(`SELECT convert_from(payload, 'UTF8') FROM oncebox.outbox`))
	})
}

func TestBatch_StagingTableOfTheConnectionIsEmptyForEachMessage(t *testing.T) {
	singlyAndBatched(t, func(t *testing.T, batch int) {
		b := newBed(t)
		b.publish("o1", "o2", "o3", "o4")
		st := b.store(func(c *pgxpool.Config) {
			c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, `CREATE TEMP TABLE staging (order_id text) ON COMMIT DELETE ROWS`)
				return err
			}
		})
		b.consume(st, batch, func(ctx context.Context, msg *message.Message) error {
			if _, err := txOf(ctx).CopyFrom(ctx, pgx.Identifier{"staging"}, []string{"order_id"}, pgx.CopyFromRows([][]any{{id(msg)}})); err != nil {
				return err
			}
			return run(ctx, `INSERT INTO invoice (order_id) SELECT order_id FROM staging`)
		})
		require.Equal(t, "o1 o2 o3 o4", b.invoices())
	})
}
