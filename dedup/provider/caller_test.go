package provider_test

import (
	"crypto/rand"
	"encoding/base64"
	stdjson "encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
)

// issuer answers each request with a new token.
type issuer struct{}

func (issuer) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	fmt.Fprintf(w, `{"access_token": %q}`, rand.Text())
	return w.Result(), nil
}

// rerun makes a call with a header in a run of its own.
func (b *bed) rerun(t *testing.T, path, header, value string) error {
	request, err := http.NewRequestWithContext(b.run(t), http.MethodPost, b.fake.URL+path, strings.NewReader(charge))
	require.NoError(t, err)
	request.Header[header] = []string{value}
	answer, err := b.client.Do(request)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}

func (b *bed) tokenOf(t *testing.T, client string) string {
	answer, err := b.client.PostForm(b.fake.URL+"/token", map[string][]string{"grant_type": {"client_credentials"}, "client_id": {client}})
	require.NoError(t, err)
	defer answer.Body.Close()
	var issued map[string]string
	require.NoError(t, stdjson.NewDecoder(answer.Body).Decode(&issued))
	return "Bearer " + issued["access_token"]
}

func TestTransport_ARetryUnderOtherCredentialsIsNotSent(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{Base: issuer{}})
	assertion := func(payer string) string {
		return "e30." + base64.URLEncoding.EncodeToString(fmt.Appendf(nil, `{"payer_id": %q, "jti": %q}`, payer, rand.Text())) + "."
	}
	for name, c := range map[string]struct{ header, first, same, other string }{
		"secret key":    {"Authorization", "Bearer sk_a", "Bearer sk_a", "Bearer sk_b"},
		"password":      {"Authorization", "Basic YTph", "Basic YTph", "Basic Yjpi"},
		"API key":       {"x-API-key", "a", "a", "b"},
		"merchant":      {"PayPal-Auth-Assertion", assertion("A"), assertion("A"), assertion("B")},
		"token":         {"Authorization", b.tokenOf(t, "a"), b.tokenOf(t, "a"), b.tokenOf(t, "b")},
		"foreign token": {"Authorization", "Bearer one", "Bearer two", ""},
		"none stored":   {"Authorization", "", "Bearer sk_a", ""},
	} {
		b.ledger = newLedger()
		require.NoError(t, b.rerun(t, b.path, c.header, c.first), name)
		require.NoError(t, b.rerun(t, b.path, c.header, c.same), name)
		if c.other != "" {
			require.ErrorIs(t, b.rerun(t, b.path, c.header, c.other), provider.ErrParametersDiffer, name)
		}
	}
}

func TestTransport_ARetryWithAnotherWordAsIDIsNotSent(t *testing.T) {
	t.Parallel()
	b := setup(t, provider.StripeV1(), provider.TransportConfig{Base: issuer{}})
	for paths, want := range map[[2]string]error{
		{"/v1/plans/gold-plan/buy", "/v1/plans/silver-plan/buy"}: provider.ErrParametersDiffer,
		{"/v1/plans/gold-plan", "/v1/plans/plan-2"}:              provider.ErrParametersDiffer,
		{"/acme/charges", "/initech/charges"}:                    provider.ErrParametersDiffer,
		{"/v1/customers", "/v1/charges"}:                         nil,
		{"/v1/orders/1/confirm", "/v1/orders/1/capture"}:         nil,
	} {
		b.ledger = newLedger()
		require.NoError(t, b.rerun(t, paths[0], "Accept", "*/*"))
		require.ErrorIs(t, b.rerun(t, paths[1], "Accept", "*/*"), want, paths)
	}
}
