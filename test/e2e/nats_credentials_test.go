package e2e_test

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/timers"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

// docsConnect connects as docs/brokers/nats.md says.
func docsConnect(t *testing.T, url string, credentials natsgo.Option) *natsgo.Conn {
	t.Helper()
	conn, err := natsgo.Connect(url, credentials,
		natsgo.ReconnectBufSize(-1), natsgo.MaxReconnects(-1), natsgo.IgnoreAuthErrorAbort(),
		natsgo.ErrorHandler(func(*natsgo.Conn, *natsgo.Subscription, error) {}))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	return conn
}

// soon is less than a request for messages lasts, which a worker must not wait out.
const soon = 10 * time.Second

// outlives shows that relay and worker go on when the right credentials are there, and not before. It returns how long
// that took. expire makes those invalid that they have.
func outlives(t *testing.T, conn *natsgo.Conn, expire, renew func()) time.Duration {
	t.Helper()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}, Storage: jetstream.MemoryStorage})
	require.NoError(t, err)
	to, err := sink.New(js, sink.Config{})
	require.NoError(t, err)
	st := memory.New()
	outages := make(chan error, 1000)
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{OnEvent: func(_ context.Context, event outbox.Event) {
		if event.Kind == outbox.EventOutage {
			outages <- event.Err
		}
	}})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- relay.Run(ctx) }()
	messages := subscribe(t, openNATS(t, billing(conn)))
	commit(t, st, outbox.Message{Topic: "orders.new", Payload: []byte("before")})
	msg := next(t, messages)
	require.Equal(t, "before", string(msg.Payload))
	msg.Ack()

	expire()
	require.Eventually(t, func() bool { return !conn.IsConnected() }, patience, time.Millisecond)
	commit(t, st, outbox.Message{Topic: "orders.new", Payload: []byte("after")})
	require.ErrorIs(t, <-outages, outbox.ErrOutage)
	// Two refusals would be too many without IgnoreAuthErrorAbort.
	require.Eventually(t, func() bool { return conn.Stats().Reconnects >= 3 }, patience, 10*time.Millisecond)
	renew()
	began := time.Now()
	msg = next(t, messages)
	took := time.Since(began)
	require.Equal(t, "after", string(msg.Payload))
	msg.Ack()
	stop()
	require.NoError(t, <-done)
	return took
}

// password is one that may change, on a server or in a client.
type password struct{ atomic.Value }

func (p *password) login() (user, password string) { return "service", p.Load().(string) }

func (p *password) Check(client server.ClientAuthentication) bool {
	return client.GetOpts().Password == p.Load()
}

// The server is not asked to reload its options: in nats-server 2.15, sendAccountAuthErrorEvent then reads the counters of
// a client that it refuses while that client's goroutine writes them, and the race detector fails all tests that run.
func TestNATS_RelayAndWorkerOutliveAPasswordThatIsChangedOnTheServerFirst(t *testing.T) {
	t.Parallel()
	timers.Beat(t, soon, func() time.Duration {
		var wanted, known password
		wanted.Store("first")
		known.Store("first")
		running := ownnats.JetStream(t, func(o *server.Options) { o.CustomClientAuthentication = &wanted })
		conn := docsConnect(t, running.ClientURL(), natsgo.UserInfoHandler(known.login))
		return outlives(t, conn, func() {
			wanted.Store("second")
			id, err := conn.GetClientID()
			require.NoError(t, err)
			require.NoError(t, running.DisconnectClientByID(id))
		}, func() { known.Store("second") })
	})
}

func TestNATS_RelayAndWorkerOutliveACredentialsFileThatHasExpired(t *testing.T) {
	t.Parallel()
	timers.Beat(t, soon, func() time.Duration {
		key := func(made nkeys.KeyPair, err error) (nkeys.KeyPair, string) {
			require.NoError(t, err)
			public, err := made.PublicKey()
			require.NoError(t, err)
			return made, public
		}
		operator, operatorID := key(nkeys.CreateOperator())
		account, accountID := key(nkeys.CreateAccount())
		_, systemID := key(nkeys.CreateAccount())
		resolver := &server.MemAccResolver{}
		for _, id := range []string{accountID, systemID} {
			claims := jwt.NewAccountClaims(id)
			if id == accountID {
				claims.Limits.JetStreamLimits = jwt.JetStreamLimits{MemoryStorage: jwt.NoLimit, DiskStorage: jwt.NoLimit, Streams: jwt.NoLimit, Consumer: jwt.NoLimit}
			}
			encoded, err := claims.Encode(operator)
			require.NoError(t, err)
			require.NoError(t, resolver.Store(id, encoded))
		}
		running := ownnats.JetStream(t, func(o *server.Options) {
			o.TrustedKeys, o.AccountResolver, o.SystemAccount = []string{operatorID}, resolver, systemID
		})
		path := filepath.Join(t.TempDir(), "service.creds")
		write := func(expires time.Time) {
			user, id := key(nkeys.CreateUser())
			claims := jwt.NewUserClaims(id)
			claims.Expires = expires.Unix()
			encoded, err := claims.Encode(account)
			require.NoError(t, err)
			seed, err := user.Seed()
			require.NoError(t, err)
			file, err := jwt.FormatUserConfig(encoded, seed)
			require.NoError(t, err)
			require.NoError(t, os.WriteFile(path+"~", file, 0o600))
			require.NoError(t, os.Rename(path+"~", path))
		}
		write(time.Now().Add(4 * time.Second))
		conn := docsConnect(t, running.ClientURL(), natsgo.UserCredentials(path))
		return outlives(t, conn, func() {}, func() { write(time.Now().Add(time.Hour)) })
	})
}
