package provider_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
)

func TestTransport_RefusedConnectionIsCertainOnlyWithTheTransportOfNetHTTP(t *testing.T) {
	t.Parallel()
	base := &http.Transport{}
	for name, row := range map[string]struct {
		base http.RoundTripper
		want provider.Outcome
	}{
		"alone":   {base, provider.Rejected},
		"wrapped": {roundTripper(base.RoundTrip), provider.Rejected},
		"after a wrapper has read the body, and may have sent it": {roundTripper(func(req *http.Request) (*http.Response, error) {
			body, err := req.GetBody()
			require.NoError(t, err)
			_, _ = io.Copy(io.Discard, body)
			return base.RoundTrip(req)
		}), provider.Unknown},
		"out of sight": {roundTripper(func(req *http.Request) (*http.Response, error) {
			return base.RoundTrip(req.WithContext(t.Context()))
		}), provider.Unknown},
	} {
		b := setup(t, provider.StripeV1(), provider.TransportConfig{Base: row.base})
		b.fake.Close()
		ctx := b.run(t)
		_, _, err := b.pay(ctx, charge)
		require.Error(t, err, name)
		require.Equal(t, row.want, b.ledger.last(), name)
		require.Equal(t, row.want == provider.Unknown, provider.Unsettled(ctx), name)
	}
}

func TestTransport_AWrapperCannotSendARequestThatCountsAsNeverMade(t *testing.T) {
	t.Parallel()
	var kept *http.Request
	b := setup(t, provider.StripeV1(), provider.TransportConfig{Base: roundTripper(func(req *http.Request) (*http.Response, error) {
		kept = req
		return new(http.Transport).RoundTrip(req)
	})})
	b.fake.Close()
	_, _, err := b.pay(b.run(t), charge)
	require.Error(t, err)
	require.Equal(t, provider.Rejected, b.ledger.last())
	body, err := kept.GetBody()
	require.NoError(t, err)
	_, err = io.ReadAll(body)
	require.ErrorContains(t, err, "is not sent afterwards")
}

// net/http repeats a request with an Idempotency-Key on a new connection when the old one broke.
// The error is then that of the new one, and the first request may have arrived.
func TestTransport_RefusedConnectionAfterABrokenOneIsUnknown(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- answerOnceAndVanish(listener) }()

	b := setup(t, provider.StripeV1(), provider.TransportConfig{})
	b.fake.URL = "http://" + listener.Addr().String()
	answer, err := b.client.Get(b.fake.URL)
	require.NoError(t, err)
	answer.Body.Close()
	_, _, err = b.pay(b.run(t), charge)
	require.ErrorContains(t, err, "connect")
	require.NoError(t, <-served)
	require.Equal(t, provider.Unknown, b.ledger.last())
}

// answerOnceAndVanish answers the first request of a connection, reads the second, and is gone.
func answerOnceAndVanish(listener net.Listener) error {
	conn, err := listener.Accept()
	if err != nil {
		return err
	}
	defer conn.Close()
	reader := bufio.NewReader(conn)
	if _, err := http.ReadRequest(reader); err != nil {
		return err
	}
	if _, err := conn.Write([]byte("HTTP/1.1 204 No Content\r\n\r\n")); err != nil {
		return err
	}
	if _, err := http.ReadRequest(reader); err != nil {
		return err
	}
	return listener.Close()
}

func TestTransport_ARedirectedCallHasOneFate(t *testing.T) {
	t.Parallel()
	var paths []string
	b := setup(t, provider.StripeV1(), provider.TransportConfig{Base: roundTripper(func(req *http.Request) (*http.Response, error) {
		paths = append(paths, req.URL.Path)
		if len(paths) > 1 {
			return respond(http.StatusOK, strings.NewReader("{}")), nil
		}
		moved := respond(http.StatusTemporaryRedirect, http.NoBody)
		moved.Header.Set("Location", "/elsewhere")
		return moved, nil
	})})
	ctx := b.run(t)
	status, _, err := b.pay(ctx, charge)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, []string{"/v1/payments", "/elsewhere"}, paths)
	require.False(t, provider.Unsettled(ctx))
}
