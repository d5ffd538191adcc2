package beside_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/pgshared/beside"
)

var errNoNetwork = errors.New("the test has no network")

// network notes where a connection would go.
type network struct{ dialed []string }

func (*network) lookUp(_ context.Context, host string) ([]string, error) {
	return []string{map[string]string{"a": "127.0.0.1", "b": "127.0.0.2"}[host]}, nil
}

func (n *network) dial(_ context.Context, _, target string) (net.Conn, error) {
	n.dialed = append(n.dialed, target)
	return nil, errNoNetwork
}

func (n *network) options() (options pgx.ConnectOptions2) {
	options.LookupFunc, options.DialFunc = n.lookUp, n.dial
	return options
}

// dialEach returns the one target of each server.
func (n *network) dialEach(t *testing.T, config *pgx.ConnConfig) (targets []string) {
	t.Helper()
	for _, server := range beside.AddressOf(config).Servers {
		n.dialed = nil
		_, err := beside.ConnectWith(t.Context(), server.Only(config))
		require.ErrorIs(t, err, errNoNetwork)
		targets = append(targets, slices.Compact(n.dialed)...)
	}
	return targets
}

func TestAddress_IsTheSameForBothKindsOfConfiguration(t *testing.T) {
	t.Parallel()
	for _, address := range []string{
		"host=a,b port=1,2",
		"host=a,b port=1,2 password=",
		"host=a,b port=1,2 password=YQ==",
		"host=a,b,a port=1,2,1 connect_timeout=7 target_session_attrs=prefer-standby",
		"postgres://a:1,b:2",
		"postgres://a:1,b:2?application_name=a/b",
		"postgres://ann:why?@a:1,b:2/shop",
		"postgres://a:1,b:2/shop?",
		"postgresql://a:1,b:2/shop?load_balance_hosts=random&connect_timeout=7&default_query_exec_mode=exec",
	} {
		fake := new(network)
		parsed, err := pgx.ParseConfig(address)
		require.NoError(t, err)
		parsed.LookupFunc, parsed.DialFunc = fake.lookUp, fake.dial
		captured := &pgx.ConnConfig{Connect2String: address, Connect2Options: new(fake.options())}
		require.Equal(t, beside.AddressOf(parsed).Servers, beside.AddressOf(captured).Servers, address)
		require.InDelta(t, parsed.ConnectTimeout, beside.AddressOf(captured).ConnectTimeout, float64(time.Second), address)
		require.Empty(t, fake.dialed)
		for _, config := range []*pgx.ConnConfig{parsed, captured} {
			require.Equal(t, []string{"127.0.0.1:1", "127.0.0.2:2"}, fake.dialEach(t, config), address)
		}
	}
}

func TestAddress_MayHaveIPAddressesAndSockets(t *testing.T) {
	t.Parallel()
	for address, targets := range map[string][]string{
		"hostaddr=127.0.0.3,::1 port=1":           {"127.0.0.3:1", "[::1]:1"},
		"host=a,b hostaddr=127.0.0.3, port=1":     {"127.0.0.3:1", "127.0.0.2:1"},
		"postgres:///shop?host=/a%20b,b&port=1,2": {"/a b/.s.PGSQL.1", "127.0.0.2:2"},
	} {
		fake := new(network)
		require.Equal(t, targets, fake.dialEach(t, &pgx.ConnConfig{Connect2String: address, Connect2Options: new(fake.options())}), address)
	}
}

func TestPool_KeepsTheHooksOfNew2AndHasItsOwnSize(t *testing.T) {
	t.Parallel()
	var options pgxpool.Options
	options.Connection.LookupFunc = func(context.Context, string) ([]string, error) { return nil, errNoNetwork }
	first, err := pgxpool.New2(t.Context(), "host=a pool_max_conns=9 pool_min_conns=3 pool_min_idle_conns=3", options)
	require.NoError(t, err)
	defer first.Close()
	second, err := beside.Pool(t.Context(), first, 2)
	require.NoError(t, err)
	defer second.Close()
	require.EqualValues(t, 2, second.Stat().MaxConns())
	require.ErrorIs(t, second.Ping(t.Context()), errNoNetwork)
}
