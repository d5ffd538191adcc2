package provider_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// roundTripper is a base that answers by itself.
type roundTripper func(*http.Request) (*http.Response, error)

func (r roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return r(req) }

func respond(status int, body io.Reader) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(body)}
}

func TestTransport_KeyTakesThePlaceOfOneThatAnSDKMadeUp(t *testing.T) {
	t.Parallel()
	var sent *http.Request
	b := setup(t, provider.StripeV1(), provider.TransportConfig{Base: roundTripper(func(req *http.Request) (*http.Response, error) {
		sent = req
		body, err := io.ReadAll(req.Body)
		require.NoError(t, err)
		require.Equal(t, charge, string(body))
		return respond(http.StatusOK, strings.NewReader("{}")), nil
	})})
	body := &closing{Reader: strings.NewReader(charge)}
	request, err := http.NewRequestWithContext(b.run(t), http.MethodPost, "https://api.stripe.test/v1/charges", body)
	require.NoError(t, err)
	request.Header["Idempotency-Key"] = []string{"made up for this try"}
	request.Header["idempotency-key"] = []string{"and in another case"}
	answer, err := b.client.Transport.RoundTrip(request)
	require.NoError(t, err)
	answer.Body.Close()

	require.Equal(t, b.ledger.keys, sent.Header.Values("Idempotency-Key"))
	require.NotContains(t, sent.Header, "idempotency-key")
	require.Equal(t, "made up for this try", request.Header.Get("Idempotency-Key"), "the caller's request is as it was")
	require.True(t, body.closed)
}

type closing struct {
	io.Reader
	closed bool
}

func (c *closing) Close() error { c.closed = true; return nil }

func TestTransport_SecondTryHasTheKeyOfTheFirst(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{Secret: secret})
	b.fake.Plan("order-1", fakeprovider.LoseAnswer)
	_, _, err := b.pay(b.run(t), charge)
	require.Error(t, err)
	require.Equal(t, provider.Unknown, b.ledger.last())

	rotated, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Secret: []byte("another secret of 16")})
	require.NoError(t, err)
	b.client.Transport = rotated
	status, _, err := b.pay(b.run(t), charge)
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, status)
	require.Equal(t, provider.Replayed, b.ledger.last())
	require.NotEqual(t, b.ledger.opened[0].Key, b.ledger.opened[1].Key, "what is derived has changed")
	require.Equal(t, b.ledger.keys[0], b.ledger.keys[1])
	require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())
}

func TestTransport_NoCallIsMadeOnceTheProviderMayHaveForgotten(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]fakeprovider.Fault{"AnswerLost": fakeprovider.LoseAnswer, "Completed": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, provider.StripeV1(), provider.TransportConfig{})
			b.fake.Plan("order-1", fault)
			b.payOnce(t, charge)
			b.fake.Advance(24 * time.Hour)
			b.ledger.ahead = 24 * time.Hour

			ctx := b.run(t)
			_, _, err := b.pay(ctx, charge)
			require.ErrorIs(t, err, provider.ErrWindowOver)
			require.True(t, provider.Unsettled(ctx))
			require.Equal(t, map[string]int{"order-1": 1}, b.fake.Calls())
			require.Equal(t, map[string]int{"order-1": 1}, b.fake.Charges())

			b.ledger.ahead = 0 // what a ledger without a clock would do
			b.payOnce(t, charge)
			require.Equal(t, map[string]int{"order-1": 2}, b.fake.Charges())
		})
	}
}

func TestTransport_OtherParametersAreNotSent(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.Adyen(), provider.TransportConfig{}) // which would replay unseen
	b.payOnce(t, charge)
	ctx := b.run(t)
	_, _, err := b.pay(ctx, otherCharge)
	require.ErrorIs(t, err, provider.ErrParametersDiffer)
	require.NotContains(t, err.Error(), "9900")
	require.True(t, provider.Unsettled(ctx))
	require.Equal(t, map[string]int{"order-1": 1}, b.fake.Calls())

	_, _, err = b.pay(provider.WithStep(b.run(t), "second"), otherCharge)
	require.NoError(t, err)
	require.Equal(t, map[string]int{"order-1": 2}, b.fake.Charges(), "a step makes it another call")
}

func TestTransport_NothingIsSentThatTheLedgerDoesNotKnow(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{MaxRequestBytes: 200})
	_, _, err := b.pay(t.Context(), charge)
	require.ErrorIs(t, err, provider.ErrNoIntent)
	_, _, err = b.pay(b.run(t), strings.Repeat("x", 201))
	require.ErrorContains(t, err, "raise MaxRequestBytes")
	b.ledger.failure = dedup.ErrLeaseLost
	_, _, err = b.pay(b.run(t), charge)
	require.ErrorIs(t, err, dedup.ErrLeaseLost)
	require.Empty(t, b.fake.Calls())
}

func TestTransport_CancelledCallIsUnknownAndItsOutcomeIsKept(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{})
	hold := b.fake.Hold("order-1")
	ctx, cancel := context.WithCancel(b.run(t))
	go func() {
		<-hold.Reached
		cancel()
	}()
	_, _, err := b.pay(ctx, charge)
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, provider.Unknown, b.ledger.last())
	require.True(t, provider.Unsettled(ctx))

	_, _, err = b.pay(b.run(t), charge)
	require.NoError(t, err)
	require.Equal(t, provider.InFlight, b.ledger.last())
	hold.Release()
	require.Eventually(t, func() bool { return b.fake.Charges()["order-1"] == 1 }, 3*time.Minute, time.Millisecond)
}

func TestTransport_RequestsWithoutEffectPassAsTheyAre(t *testing.T) {
	t.Parallel()
	var sent []http.Header
	b := setup(t, provider.StripeV1(), provider.TransportConfig{
		Base: roundTripper(func(req *http.Request) (*http.Response, error) {
			sent = append(sent, req.Header)
			return respond(http.StatusOK, http.NoBody), nil
		}),
		Harmless: func(req *http.Request) bool { return strings.HasSuffix(req.URL.Path, "/search") },
	})
	for _, one := range []struct{ method, path, body string }{
		{http.MethodGet, "/v1/charges/ch_1", ""},
		{http.MethodPost, "/v1/oauth2/token", "grant_type=client_credentials"},
		{http.MethodPost, "/v1/charges/search", "query=x"},
	} {
		request, err := http.NewRequestWithContext(t.Context(), one.method, "https://api.stripe.test"+one.path, strings.NewReader(one.body))
		require.NoError(t, err)
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := b.client.Do(request)
		require.NoError(t, err, one.path)
		answer.Body.Close()
	}
	require.Len(t, sent, 3)
	for _, header := range sent {
		require.Empty(t, header.Get("Idempotency-Key"))
	}
}

func TestTransport_AnswerComesOutByteForByte(t *testing.T) {
	t.Parallel()
	broken := errors.New("the line is dead")
	long := `{"error":{"type":"card_error"},"rest":"` + strings.Repeat("x", 200<<10) + `"}`
	for name, one := range map[string]struct {
		body string
		end  error
		want provider.Outcome
	}{
		"Short":                     {`{"error":{"type":"idempotency_error"}}`, io.EOF, provider.Mismatch},
		"Empty":                     {"", io.EOF, provider.Rejected},
		"LongerThanWhatIsLookedAt":  {long, io.EOF, provider.Unknown},
		"ThatBreaksOff":             {`{"error":{}}`, broken, provider.Unknown},
		"ThatBreaksOffAtOnce":       {"", broken, provider.Unknown},
		"ThatBreaksOffLaterThanWas": {long, broken, provider.Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			body := &closing{Reader: io.MultiReader(strings.NewReader(one.body), failing{one.end})}
			b := setup(t, provider.StripeV1(), provider.TransportConfig{Base: roundTripper(func(*http.Request) (*http.Response, error) {
				return &http.Response{StatusCode: http.StatusBadRequest, Header: http.Header{}, Body: body}, nil
			})})
			_, read, err := b.pay(b.run(t), charge)
			require.Equal(t, one.body, read)
			if one.end == io.EOF { //nolint:errorlint // as the reader returns it
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, one.end)
			}
			require.True(t, body.closed)
			require.Equal(t, one.want, b.ledger.last())
		})
	}
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }
