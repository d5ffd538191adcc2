package e2e_test

import (
	"context"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/nats"
	"github.com/oncebox/oncebox/internal/testing/timers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

// documentedRights are the subjects that docs/brokers/nats.md grants to a relay or a worker.
func documentedRights(t *testing.T, who string) (subjects []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/brokers/nats.md")
	require.NoError(t, err)
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| ((?:relay|worker)[a-z, ]*) \\|").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(row[2], who) {
			subjects = append(subjects, row[1])
		}
	}
	require.NotEmpty(t, subjects)
	return subjects
}

// without are all subjects but one.
func without(subjects []string, one string) []string {
	return slices.DeleteFunc(slices.Clone(subjects), func(other string) bool { return other == one })
}

// startOrders starts a server with these users, beside an owner, who has made stream ORDERS.
func startOrders(t *testing.T, users ...*server.User) (url string, orders ordersStream) {
	t.Helper()
	users = append(users, grant("owner", ">"))
	running := ownnats.JetStream(t, func(o *server.Options) { o.Users = users })
	owner, err := natsgo.Connect(running.ClientURL(), natsgo.UserInfo("owner", "owner"))
	require.NoError(t, err)
	t.Cleanup(owner.Close)
	return running.ClientURL(), makeOrders(t, owner)
}

func TestNATS_AWorkerNeedsTheDocumentedRightsAndNoOther(t *testing.T) {
	t.Parallel()
	rights := documentedRights(t, "worker")
	users := []*server.User{grant("all", rights...)}
	for _, one := range rights {
		users = append(users, grant("without "+one, without(rights, one)...))
	}
	deaf := grant("deaf", rights...)
	deaf.Permissions.Subscribe.Allow = []string{"elsewhere"}
	url, orders := startOrders(t, append(users, deaf)...)
	connect := func(user string) *natsgo.Conn {
		conn, err := natsgo.Connect(url, natsgo.UserInfo(user, user), natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}))
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		return conn
	}
	refused := func(user, grant string) {
		timers.Beat(t, 5*time.Second, func() time.Duration { // the client's timeout
			began := time.Now()
			_, err := nats.NewSubscriber(billing(connect(user)))
			require.ErrorIs(t, err, natsgo.ErrPermissionViolation, user)
			require.ErrorContains(t, err, "may not "+grant)
			return time.Since(began)
		})
	}
	for _, one := range rights {
		refused("without "+one, "publish to "+one)
	}
	refused("deaf", "subscribe to _INBOX.>")

	conn := connect("all")
	messages := subscribe(t, openNATS(t, billing(conn)))
	orders.publish(t, 2)
	next(t, messages).Nack()
	next(t, messages).Ack()
	next(t, messages).Ack()
	orders.settled(t)
	require.NoError(t, conn.LastError())
}

func TestJetStream_ARelayNeedsTheDocumentedRightsAndNoOther(t *testing.T) {
	t.Parallel()
	rights := documentedRights(t, "relay")
	users := []*server.User{grant("all", rights...)}
	for _, one := range rights {
		users = append(users, grant("without "+one, without(rights, one)...))
	}
	deaf := grant("deaf", rights...)
	deaf.Permissions.Subscribe.Allow = []string{"elsewhere"}
	url, orders := startOrders(t, append(users, deaf)...)
	change := orders.CachedInfo().Config
	change.Duplicates = brief
	_, err := orders.js.UpdateStream(t.Context(), change)
	require.NoError(t, err)

	b := &jetStreamBed{t: t}
	message := out("orders.new", "", 1)
	for range 2 { // the second finds what the first has published
		b.connect(url, natsgo.UserInfo("all", "all"))
		require.NoError(t, b.to.Check(t.Context(), "orders.new"))
		require.NoError(t, b.to.Resume(t.Context(), outbox.Takeover{Origin: "o", SavedAgo: time.Hour}))
		require.NoError(t, b.publish(message)[0])
		require.NoError(t, b.conn.LastError())
		b.awaitForgetting(message)
	}
	require.Equal(t, []string{"1"}, b.stored(orders))
	require.Empty(t, b.logged.String())

	for _, one := range append(rights, "") {
		user, names := "without "+one, strings.TrimSuffix(one, ">")
		if one == "" {
			user, names = "deaf", "_INBOX."
		}
		timers.Beat(t, 5*time.Second, func() time.Duration { // the client's timeout
			b := &jetStreamBed{t: t}
			b.connect(url, natsgo.UserInfo(user, user))
			st := memory.New()
			commit(t, st, outbox.Message{Topic: "orders.new"})
			relay, err := outbox.NewRelay(st, b.to, outbox.RelayConfig{Logger: slog.New(slog.NewTextHandler(&b.logged, nil))})
			require.NoError(t, err)
			began := time.Now()
			if !strings.HasPrefix(one, "orders") { // only a message tells
				require.ErrorContains(t, b.to.Check(t.Context(), "orders.new"), names)
			}
			ctx, stop := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- relay.Run(ctx) }()
			require.Eventually(t, func() bool { return strings.Contains(b.logged.String(), names) }, patience, time.Millisecond, user)
			took := time.Since(began)
			stop()
			require.NoError(t, <-done)
			return took
		})
	}
}
