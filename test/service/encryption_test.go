package service_test

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// marker is personal data. It is in no key, ID or error.
const marker = "marker@example.com"

type Personal struct {
	ID      string `json:"id" once:"key,nofingerprint"`
	Account string `json:"account" once:"order"`
	Mail    string `json:"mail"`
}

func newKeys(t *testing.T) *sealed.Keys {
	t.Helper()
	keys, err := sealed.New()
	require.NoError(t, err)
	return keys
}

func (b *bed) encrypting(keys store.AEAD) oncebox.Config {
	config := b.config(tables())
	config.Encryption = keys
	return config
}

func (b *bed) rows(table string) (count int) {
	b.t.Helper()
	require.NoError(b.t, b.db.Pool.QueryRow(b.t.Context(), `SELECT count(*) FROM `+b.db.Schema+`.`+table).Scan(&count))
	return count
}

// inClear returns oncebox's tables that show the marker, as text, bytea or Base64.
func (b *bed) inClear() (found []string) {
	forms := []string{marker, hex.EncodeToString([]byte(marker))}
	for shift := range 3 {
		forms = append(forms, base64.RawStdEncoding.EncodeToString([]byte(marker[shift:shift+15])))
	}
	for _, table := range b.column(`SELECT tablename::text FROM pg_tables WHERE schemaname = '` + b.db.Schema + `' AND tablename NOT LIKE 'outbox\_slot%'`) {
		all := strings.Join(b.column(`SELECT one::text FROM `+b.db.Schema+`.`+table+` AS one`), "\n")
		for _, form := range forms {
			if strings.Contains(all, form) {
				found = append(found, table)
				break
			}
		}
	}
	return found
}

func (b *bed) operator(keys store.AEAD) *postgres.Store {
	b.t.Helper()
	st, err := postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema, Encryption: store.DecryptOnly(keys)})
	require.NoError(b.t, err)
	return st
}

func withMarker(m *outbox.Message) { m.Headers["mail"] = marker }

// addEveryPath lets the marker pass the outbox, a saga, a webhook and the guard. Account "a" fails until fixed is set.
func addEveryPath[Tx any](s *shop[Tx], fixed *atomic.Bool) {
	nothingToUndo := saga.Local(func(context.Context, *Personal) error { return nil })
	welcome := oncebox.AddSaga(s.Service, saga.Definition[Personal]{Name: "welcome", Steps: []saga.Step[Personal]{
		{Name: "call", Compensate: nothingToUndo, Do: saga.Leased(s.Performer("calls", consumer.Manual()), func(_ context.Context, p *Personal) error {
			p.ID += "!"
			return nil
		})},
		{Name: "tell", Do: saga.Local(func(ctx context.Context, p *Personal) error {
			return errors.Join(oncebox.Publish(ctx, "welcomed", *p, withMarker), oncebox.Publish(ctx, "welcomed", *p, func(m *outbox.Message) { m.Delay = time.Hour }))
		})},
	}})
	oncebox.Handle(s.Service, "starting", "people", func(ctx context.Context, _ Tx, p Personal) error {
		if p.Account == "a" && !fixed.Load() {
			return errors.New("no such account")
		}
		_, err := welcome.Start(ctx, dedup.Key{Scope: dedup.Global, ID: p.ID}, p)
		return err
	})
	s.Configure(func(c *oncebox.Settings) { c.Defer.OnDead, c.Defer.PollEvery = consumer.HoldKey, 50*time.Millisecond })
	oncebox.Handle(s.Service, "books", "welcomed", func(ctx context.Context, _ Tx, p Personal) error {
		_, err := s.db.Pool.Exec(ctx, `INSERT INTO public.book (line) VALUES ($1)`, p.ID+" "+p.Mail)
		return err
	})
	mux := http.NewServeMux()
	mux.Handle("/gitlab", s.Webhook(webhook.Config{Name: "gitlab", Topic: "hooks", Sender: webhook.GitLab("a-token-for-the-test")}))
	mux.Handle("/people", s.Guard(httpguard.Config{Name: "api", Scope: httpguard.Everyone, Recovery: consumer.Manual(), PredictableKeys: true},
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_ = consumer.Settle(r.Context(), func(ctx context.Context) (err error) { // the answer shows whether it has worked
				for _, id := range []string{"a1", "a2", "b1"} {
					err = errors.Join(err, oncebox.Publish(ctx, "people", Personal{id, id[:1], marker}, withMarker))
				}
				return err
			})
			w.Header().Set("X-Mail", marker)
			_, _ = fmt.Fprint(w, marker)
		})))
	s.Serve("127.0.0.1:0", mux)
}

func TestEncryption_NoTableShowsWhatPassesAndTheBooksAreTheSame(t *testing.T) {
	t.Parallel()
	t.Run("pgx", func(t *testing.T) {
		b, keys := setup(t), newKeys(t)
		passEveryPath(t, open(b, b.database(), b.encrypting(keys)), keys, nil)
	})
	t.Run("database/sql", func(t *testing.T) {
		b, keys := setup(t), newKeys(t)
		db := stdlib.OpenDBFromPool(b.db.Pool)
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		on := tables().(sqlqueue.Broker)
		on.Pool = b.db.Pool
		passEveryPath(t, open(b, oncebox.SQL(db, postgres.Config{Schema: b.db.Schema, Encryption: keys}), b.config(on)), keys, nil)
	})
	t.Run("only decrypting", func(t *testing.T) {
		b, keys := setup(t), newKeys(t)
		passEveryPath(t, open(b, b.database(), b.encrypting(store.DecryptOnly(keys))), keys,
			[]string{"dead_letter", "inbox_deferred", "outbox", "outbox_delayed", "idempotency_store", "saga"})
	})
}

func passEveryPath[Tx any](t *testing.T, s *shop[Tx], keys store.AEAD, inClear []string) {
	t.Helper()
	var fixed atomic.Bool
	addEveryPath(s, &fixed)
	s.start()
	for _, path := range []string{"/gitlab", "/people", "/people"} {
		status, text := s.fetch(http.MethodPost, s.address("serve")+path, `{"after": "`+marker+`"}`, http.Header{
			"Idempotency-Key": {"k1"}, "X-Gitlab-Token": {"a-token-for-the-test"}, "X-Gitlab-Event": {"Push Hook"}, "Content-Type": {"application/json"},
		})
		require.Equal(t, http.StatusOK, status, text)
		require.Equal(t, path == "/people", text == marker, text)
	}
	s.await("starting dead", 1)
	s.await("books claimed", 1)
	s.until("both of account a are deferred", func() bool { return s.rows("inbox_deferred") == 2 })
	require.ElementsMatch(t, inClear, s.inClear())

	fixed.Store(true)
	letter := s.letters("starting")[0]
	require.Equal(t, marker, letter.Metadata["mail"])
	_, err := s.operator(keys).Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "operator", Why: "fixed"}})
	require.NoError(t, err)
	s.await("books claimed", 3)
	require.ElementsMatch(t, []string{"a1! " + marker, "a2! " + marker, "b1! " + marker}, s.book())
	require.Equal(t, inClear == nil, s.inClear() == nil)
	require.NotContains(t, s.log.String(), marker)
	reports, err := s.Store().Reports(t.Context(), 100)
	require.NoError(t, err)
	api := slices.IndexFunc(reports, func(one store.Reported) bool { return one.Consumer.Name == "api" })
	require.Equal(t, inClear == nil, reports[api].Settings.Sealed, "the doctor knows")
}

func TestEncryption_AProcessWithoutTheKeyLeavesEverythingToOneThatHasIt(t *testing.T) {
	b, keys, ctx := setup(t), newKeys(t), t.Context()
	var fixed atomic.Bool
	fixed.Store(true)
	process := func(keys store.AEAD) *shop[pgx.Tx] {
		s := open(b, b.database(), b.encrypting(keys))
		addEveryPath(s, &fixed)
		s.start()
		return s
	}
	writer := open(b, b.database(), b.encrypting(keys))
	send(writer, "people", Personal{"c1", "c", marker}, Personal{"c2", "c", marker})
	send(open(b, b.database(), b.config(tables())), "people", Personal{"c3", "c", "in clear"})
	starting := store.Consumer{Name: "starting", Retention: time.Hour}
	_, err := writer.Store().(store.Deferring).Defer(ctx, store.Deferred{
		ID: [16]byte{1}, Lane: [16]byte{1}, ClaimID: dedup.ClaimID{1}, Consumer: starting, Topic: "people", MessageID: "d1",
		Payload: []byte(`{"id": "d1", "account": "d", "mail": "` + marker + `"}`),
	}, 0)
	require.NoError(t, err)
	step := saga.Local(func(context.Context, *Personal) error { return nil })
	welcome := oncebox.AddSaga(writer.Service, saga.Definition[Personal]{Name: "welcome", Steps: []saga.Step[Personal]{{Name: "call", Do: step, Compensate: step}, {Name: "tell", Do: step}}})
	_, err = welcome.Start(ctx, dedup.Key{Scope: dedup.Global, ID: "s1"}, Personal{"s1", "s", marker})
	require.NoError(t, err)

	stranger := process(newKeys(t))
	for _, line := range []string{"outbox: message is parked until a relay has its key", "deferred message waits for", "saga waits for"} {
		b.until("it logs "+line, func() bool { return strings.Contains(b.log.String(), line) })
	}
	require.NoError(t, stranger.stop())
	require.Equal(t, 3, b.rows("outbox_parked WHERE attempts = 0"), "the one in clear waits behind its key")
	require.Empty(t, b.column(`SELECT uuid::text FROM public.watermill_people`))
	require.Zero(t, b.rows("dead_letter"))

	parked, err := b.operator(nil).ListParked(ctx, 0, 10, false)
	require.NoError(t, err)
	edit, tag := store.Order{Number: parked[0].Number, Who: "operator", Why: "a test"}, map[string]string{"tag": marker}
	require.ErrorIs(t, b.operator(nil).EditHeaders(ctx, edit, tag, nil), store.ErrUnreadable)
	require.NoError(t, b.operator(keys).EditHeaders(ctx, edit, tag, nil))
	require.Empty(t, b.inClear())

	rotated, err := keys.Rotate()
	require.NoError(t, err)
	process(rotated).await("books claimed", 5)
	require.ElementsMatch(t, []string{"c1! " + marker, "c2! " + marker, "c3! in clear", "d1! " + marker, "s1! " + marker}, b.book())
	require.Equal(t, []string{"c1 " + marker, "c2 ", "c3 "}, b.column(`
		SELECT concat(convert_from(payload, 'UTF8')::json->>'id', ' ', metadata->>'tag') FROM public.watermill_people ORDER BY "offset"`))
	require.Empty(t, b.inClear())
}
