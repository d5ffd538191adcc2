package reach

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDialAny_SpreadsOverTheNodesThatAnswer(t *testing.T) {
	t.Parallel()
	first, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer first.Close()
	_, port, _ := net.SplitHostPort(first.Addr().String())
	second, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.2:"+port)
	require.NoError(t, err)
	reached := func() map[string]bool {
		all := make(map[string]bool)
		for range 40 {
			conn, err := dialAny(t.Context(), "tcp", "localhost:"+port, func(context.Context, string) ([]net.IPAddr, error) {
				return []net.IPAddr{{IP: net.IPv4(127, 0, 0, 1)}, {IP: net.IPv4(127, 0, 0, 2)}}, nil
			})
			require.NoError(t, err)
			all[conn.RemoteAddr().String()] = true
			require.NoError(t, conn.Close())
		}
		return all
	}
	require.Len(t, reached(), 2)
	require.NoError(t, second.Close())
	require.Equal(t, map[string]bool{first.Addr().String(): true}, reached())
}
