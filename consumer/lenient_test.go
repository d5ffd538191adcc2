package consumer_test

import (
	"context"
	"encoding/hex"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// callingBed is a consumer whose runs make one call each, and then fail.
type callingBed struct {
	*leasedBed
	log  strings.Builder
	keys []string // as the provider got them
	// status and header are those of the provider's answers.
	status int
	header http.Header
}

func setupCalling(t *testing.T, isLenient bool) *callingBed {
	t.Helper()
	b := &callingBed{status: http.StatusOK}
	b.leasedBed = setupLeased(t, func(config *consumer.LeasedConfig) {
		config.Recovery, config.Logger = consumer.SafeToRepeat(time.Hour), slog.New(slog.NewTextHandler(&b.log, nil))
	})
	if isLenient {
		require.NoError(t, b.store.SaveContract(t.Context(), store.Contract{Consumer: "billing", Revision: 1, Terms: []byte(servicestate.LenientTerms)}))
	}
	return b
}

func (b *callingBed) RoundTrip(req *http.Request) (*http.Response, error) {
	b.keys = append(b.keys, req.Header.Get("Idempotency-Key"))
	return &http.Response{StatusCode: b.status, Header: b.header, Body: http.NoBody}, nil
}

var calledFor = dedup.Key{Scope: dedup.Global, ID: "1"}

// call returns the error of the call.
func (b *callingBed) call(profile provider.Profile, path, apiKey string, sameAccount ...string) (refused error) {
	transport, err := provider.NewTransport(profile, provider.TransportConfig{Base: b, SameAccount: sameAccount})
	require.NoError(b.t, err)
	_, err = b.Do(b.t.Context(), consumer.Request{Key: calledFor}, func(ctx context.Context) (store.Answer, error) {
		request := httptest.NewRequestWithContext(ctx, http.MethodPost, path, http.NoBody)
		request.Header.Set("Authorization", "Bearer "+apiKey)
		var answer *http.Response
		if answer, refused = transport.RoundTrip(request); refused == nil {
			require.NoError(b.t, answer.Body.Close())
		}
		return store.Answer{}, io.EOF
	})
	require.ErrorIs(b.t, err, io.EOF)
	return refused
}

func TestLenient_ARetryAfterRotatingTheKeyIsSentUntilTheProgramOptsIn(t *testing.T) {
	t.Parallel()
	b := setupCalling(t, true)
	require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_old"))
	require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_new"))
	require.Equal(t, []string{b.keys[0], b.keys[0]}, b.keys)
	require.Equal(t, 1, strings.Count(b.log.String(), "TransportConfig.SameAccount"))
	require.NotContains(t, b.log.String(), "sk_")
	require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_new", "sk_new"), "a call from before opting in")

	b = setupCalling(t, true)
	require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_old", "sk_old"))
	require.ErrorIs(t, b.call(provider.StripeV1(), "/v1/charges", "sk_other", "sk_old"), provider.ErrParametersDiffer)
	require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_old"), "a call from before opting out")
}

// After a rollback, a release retries only a call whose digest it can compute. These are what the releases store.
func TestCalls_AreStoredAsTheConsumersFormerReleaseStoresThem(t *testing.T) {
	t.Parallel()
	for release, digest := range map[string]string{
		"a31056e4": "5b3ec73caf82dc2fa9f2ee7c0e06898a442e86012bb682fbfa85cb64e75dc62f",
		"e0af4f26": "1c6bb2cd4792280a222433230ef24caea5296ec7a8deb3821e3863fde932fa7a",
	} {
		b := setupCalling(t, release == "a31056e4")
		require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_old"))
		id, err := dedup.NewClaimID("billing", calledFor)
		require.NoError(t, err)
		made, err := b.store.Calls(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, digest, hex.EncodeToString(made[0].Parameters[:]), release)
	}
}

func TestLenient_ARetryMayGoOnAfterACallThatHasSucceeded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lenient bool
		status  int // of the first call
		profile provider.Profile
		path    string
		want    error
	}{
		"another provider":            {true, 200, provider.Adyen(), "/payments", nil},
		"another word":                {true, 200, provider.StripeV1(), "/v1/plans/silver/buy", nil},
		"another provider, in doubt":  {true, 503, provider.Adyen(), "/payments", provider.ErrParametersDiffer},
		"another word, in doubt":      {true, 503, provider.StripeV1(), "/v1/plans/silver/buy", provider.ErrParametersDiffer},
		"another ID":                  {true, 200, provider.StripeV1(), "/v1/plans/SILVER/buy", provider.ErrParametersDiffer},
		"another provider, if strict": {false, 200, provider.Adyen(), "/payments", provider.ErrParametersDiffer},
		"another word, if strict":     {false, 200, provider.StripeV1(), "/v1/plans/silver/buy", provider.ErrParametersDiffer},
	} {
		b := setupCalling(t, c.lenient)
		b.status = c.status
		require.NoError(t, b.call(provider.StripeV1(), "/v1/plans/GOLD/buy", "sk_1"), name)
		require.ErrorIs(t, b.call(c.profile, c.path, "sk_1"), c.want, name)
		require.Equal(t, c.want == nil, strings.Contains(b.log.String(), "retry leaves out a call"), name)
	}
}

func TestLeased_WarnsOfTwoEqualCallsInOneRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		firstStatus int
		secondStep  string
		warns       bool
	}{
		"both succeed":           {http.StatusOK, "", true},
		"the second has a step":  {http.StatusOK, "second", false},
		"the first is throttled": {http.StatusTooManyRequests, "", false},
	} {
		b := setupCalling(t, false)
		transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Base: b})
		require.NoError(t, err)
		refund := func(ctx context.Context, status int) {
			b.status = status
			answer, err := transport.RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/refunds", http.NoBody))
			require.NoError(t, err)
			require.NoError(t, answer.Body.Close())
		}
		_, err = b.Do(t.Context(), consumer.Request{Key: calledFor}, func(ctx context.Context) (store.Answer, error) {
			refund(ctx, c.firstStatus)
			refund(provider.WithStep(ctx, c.secondStep), http.StatusOK)
			return store.Answer{}, nil
		})
		require.NoError(t, err)
		require.Equal(t, c.warns, strings.Contains(b.log.String(), "the provider takes both for one"), name)
	}
}

func TestLeased_WarnsIfTheProviderKnowsTheKeyOfAFirstCall(t *testing.T) {
	t.Parallel()
	for _, first := range []bool{true, false} {
		b := setupCalling(t, false)
		if !first {
			require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_1"))
		}
		b.header = http.Header{"Idempotent-Replayed": {"true"}}
		require.NoError(t, b.call(provider.StripeV1(), "/v1/charges", "sk_1"))
		require.Equal(t, first, strings.Contains(b.log.String(), "provider knows the key of a first call"))
	}
}
