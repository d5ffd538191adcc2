package logins_test

import (
	"context"
	"crypto/tls"
	"database/sql"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	natsgo "github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// ofBrokers has the lines that need a managed service.
func ofBrokers(user, password string, token func(context.Context) (oauth.Auth, error), credentials func(context.Context) (aws.Auth, error), own *tls.Config) ([]kgo.Opt, natsgo.Option) {
	return []kgo.Opt{
		kgo.DialTLS(), kgo.DialTLSConfig(own), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()),
		kgo.SASL(plain.Auth{User: "$ConnectionString", Pass: password}.AsMechanism()),
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()),
		kgo.SASL(oauth.Oauth(token)),
		kgo.SASL(aws.ManagedStreamingIAM(credentials)),
	}, natsgo.UserCredentials("user.creds")
}

var _ = ofBrokers

func TestPage_HasOnlyLinesThatCompile(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/logins.md")
	require.NoError(t, err)
	code, err := os.ReadFile("logins_test.go")
	require.NoError(t, err)
	lines := regexp.MustCompile("`((?:kgo|natsgo)\\.[^`]+)`").FindAllStringSubmatch(string(page), -1)
	require.NotEmpty(t, lines)
	for _, line := range lines {
		require.True(t, strings.Contains(string(code), line[1]), line[1])
	}
}

// managed returns the configuration of a server that only a connector reaches. Each login asks for a token first.
func managed(t *testing.T, db *pgtest.DB, tokens *atomic.Int32) *pgxpool.Config {
	config, err := pgxpool.ParseConfig(db.DSN)
	require.NoError(t, err)
	server, password := net.JoinHostPort(config.ConnConfig.Host, strconv.Itoa(int(config.ConnConfig.Port))), config.ConnConfig.Password
	config.ConnConfig.Host, config.ConnConfig.Port, config.ConnConfig.Fallbacks = "127.0.0.1", 1, nil
	dial := func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", server) }
	token := func(context.Context) (string, error) {
		tokens.Add(1)
		return password, nil
	}
	config.BeforeConnect = func(ctx context.Context, login *pgx.ConnConfig) (err error) {
		login.Password, err = token(ctx)
		return err
	}
	config.ConnConfig.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) }
	return config
}

func TestPostgres_TheRelaysListenerLogsInWithTheTokenAndTheConnectorOfThePool(t *testing.T) {
	t.Parallel()
	db, tokens := pgtest.Migrated(t), new(atomic.Int32)
	config := managed(t, db, tokens)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	defer pool.Close()
	onPgx, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	handle := sql.OpenDB(stdlib.GetConnector(*config.ConnConfig, stdlib.OptionBeforeConnect(config.BeforeConnect)))
	defer handle.Close()
	onSQL, err := postgres.NewSQL(handle, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	for _, st := range []store.Listening{onPgx, onSQL} {
		before := tokens.Load()
		ctx, listens := context.WithTimeout(t.Context(), time.Minute)
		require.ErrorIs(t, st.ListenForAppends(ctx, listens), context.Canceled)
		require.Greater(t, tokens.Load(), before)
		listens()
	}
}
