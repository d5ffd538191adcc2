package httpguard_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
)

func TestMiddleware_AKeyIsOneInQuotesOrNot(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.PredictableKeys = true })
	for _, forms := range [][]string{{key, `"` + key + `"`}, {`a\b`, `"a\\b"`}, {`"a\"b"`, `"a\"b"`}, {`"a b, c"`, `"a b, c"`}} {
		first := b.send(order(forms[0], nil), b.charge)
		require.Equal(t, http.StatusCreated, first.Code, forms[0])
		replayed(t, first, b.send(order(forms[1], nil), b.charge))
	}
	b.charged(4)
}

func TestMiddleware_ParametersAreNoPartOfAKey(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	first := b.send(order(key, nil), b.charge)
	for _, parameters := range []string{";v=1", "; retry", `;a="x,\";y";b=?1;c=:aGk=:`} {
		replayed(t, first, b.send(order(`"`+key+`"`+parameters, nil), b.charge))
	}
}

func TestMiddleware_KeysInStripesFormsNeedPredictableKeys(t *testing.T) {
	t.Parallel()
	for _, short := range []string{"1793620800123456789_q3Zx-A", "KG5LxwFBepaKHyUD"} {
		b := setup(t, nil)
		refused(t, b.send(order(short, nil), b.charge), http.StatusBadRequest, "key_invalid")
		b = setup(t, func(config *httpguard.Config) { config.PredictableKeys = true })
		require.Equal(t, http.StatusCreated, b.send(order(short, nil), b.charge).Code)
	}
}

func TestMiddleware_ARequestWithoutAUsableKeyIsRefused(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keys []string
		code string
	}{
		"none":                    {nil, "key_missing"},
		"empty":                   {[]string{""}, "key_invalid"},
		"empty in quotes":         {[]string{`""`}, "key_invalid"},
		"twice":                   {[]string{key, key}, "key_invalid"},
		"twice, joined":           {[]string{key + "," + key}, "key_invalid"},
		"twice, joined in quotes": {[]string{`"` + key + `", "` + key + `"`}, "key_invalid"},
		"twice, with parameters":  {[]string{`"` + key + `";v=1,"` + key + `"`}, "key_invalid"},
		"text after the quotes":   {[]string{`"` + key + `"v=1`}, "key_invalid"},
		"one quote":               {[]string{`"`}, "key_invalid"},
		"quote not closed":        {[]string{`"` + key}, "key_invalid"},
		"quote escaped away":      {[]string{`"` + key + `\"`}, "key_invalid"},
		"quote inside":            {[]string{key + `"`}, "key_invalid"},
		"unknown escape":          {[]string{`"` + key + `\n"`}, "key_invalid"},
		"control character":       {[]string{key + "\t"}, "key_invalid"},
		"beyond ASCII":            {[]string{key + "é"}, "key_invalid"},
		"space inside":            {[]string{key + " " + key}, "key_invalid"},
		"too long":                {[]string{`"` + strings.Repeat("x", 70_000) + `"`}, "key_invalid"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, predictable := range []bool{false, true} {
				b := setup(t, func(config *httpguard.Config) { config.PredictableKeys = predictable })
				w := b.send(order(key, func(r *http.Request) { r.Header["Idempotency-Key"] = c.keys }), b.charge)
				refused(t, w, http.StatusBadRequest, c.code)
				b.charged(0)
			}
		})
	}
}

func TestMiddleware_AKeyThatCanBeGuessedIsRefusedUnlessAllowed(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	w := b.send(order("order-17", nil), b.charge)
	refused(t, w, http.StatusBadRequest, "key_invalid")
	require.Contains(t, w.Body.String(), "UUID of version 4")

	b = setup(t, func(config *httpguard.Config) { config.PredictableKeys = true })
	require.Equal(t, http.StatusCreated, b.send(order("order-17", nil), b.charge).Code)
}

func TestMiddleware_AnotherHeaderCanHoldTheKey(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Header = "X-Request-Key" })
	w := b.send(order(key, nil), b.charge)
	refused(t, w, http.StatusBadRequest, "key_missing")
	require.Contains(t, w.Body.String(), "X-Request-Key")
	other := func(r *http.Request) { r.Header.Set("X-Request-Key", key) }
	replayed(t, b.send(order("", other), b.charge), b.send(order("", other), b.charge))
}

func TestMiddleware_AKeyCountsOnEveryUnsafeMethod(t *testing.T) {
	t.Parallel()
	for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
		b := setup(t, func(*httpguard.Config) {})
		withMethod := func(r *http.Request) { r.Method = method }
		replayed(t, b.send(order(key, withMethod), b.charge), b.send(order(key, withMethod), b.charge))
		b.charged(1)
	}
}

func TestMiddleware_OtherRequestsPass(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.Optional = true })
	for range 2 {
		b.send(order(key, func(r *http.Request) { r.Method = http.MethodGet }), b.charge)
		b.send(order(key, func(r *http.Request) { r.Header.Del("Idempotency-Key") }), b.charge)
	}
	b.charged(4)
	refused(t, b.send(order("", nil), b.charge), http.StatusBadRequest, "key_invalid")

	b = setup(t, func(config *httpguard.Config) {
		config.Applies = func(r *http.Request) bool { return r.URL.Path == "/charges" }
	})
	for range 2 {
		b.send(order(key, func(r *http.Request) { r.Method = http.MethodPut }), b.charge)
	}
	b.charged(1)
}

func TestMiddleware_WithoutAScopeNothingRuns(t *testing.T) {
	t.Parallel()
	for name, scope := range map[string]struct {
		name string
		err  error
	}{"refused": {"ada", errors.New("not signed in")}, "empty": {}, "too long": {name: strings.Repeat("a", dedup.MaxLongIDBytes+1)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, func(config *httpguard.Config) {
				config.Scope = func(*http.Request) (string, error) { return scope.name, scope.err }
			})
			refused(t, b.send(order(key, nil), b.charge), http.StatusForbidden, "scope_unknown")
			b.charged(0)
		})
	}
}

func TestMiddleware_EachUserHasKeysOfTheirOwn(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	for _, user := range []string{"ada", "bob"} {
		first := b.send(order(key, from(user)), b.charge)
		require.Equal(t, http.StatusCreated, first.Code)
		replayed(t, first, b.send(order(key, from(user)), b.charge))
	}
	b.charged(2)

	b = setup(t, func(config *httpguard.Config) { config.Scope = httpguard.Everyone })
	replayed(t, b.send(order(key, from("ada")), b.charge), b.send(order(key, from("bob")), b.charge))
}

func TestLookup_AForeignKeyLooksLikeOneThatWasNeverUsed(t *testing.T) {
	t.Parallel()
	for _, bound := range []bool{false, true} {
		b := setup(t, func(config *httpguard.Config) { config.OwnerBound = bound })
		first := b.send(order(key, nil), b.charge)
		own := b.look(key, "ada")
		require.Equal(t, "no-store", own.Header().Get("Cache-Control"))
		own.Header().Del("Cache-Control")
		replayed(t, first, own)

		foreign, absent := b.look(key, "bob"), b.look(otherKey, "bob")
		refused(t, foreign, http.StatusNotFound, "key_unknown")
		require.Equal(t, absent, foreign)
		w := b.send(order(key, from("bob")), b.charge)
		if bound {
			require.Equal(t, absent, w, "a key that was taken can't be used, and no more is said")
			b.charged(1)
		} else {
			require.Equal(t, http.StatusCreated, w.Code)
			b.charged(2)
		}
	}
}

func TestLookup_SaysWhatIsKnownAndRunsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, manual)
	b.send(order(key, nil), func(w http.ResponseWriter, _ *http.Request) {
		refused(t, b.look(key, "ada"), http.StatusConflict, "in_progress")
		w.WriteHeader(http.StatusPaymentRequired)
	})
	w := b.look(key, "ada")
	require.Equal(t, http.StatusPaymentRequired, w.Code)
	require.Equal(t, "true", w.Header().Get("Idempotent-Replayed"))

	b.send(order(otherKey, nil), b.answering(http.StatusBadGateway))
	b.send(order(otherKey, nil), b.charge)
	refused(t, b.look(otherKey, "ada"), http.StatusConflict, "needs_reconciliation")
	refused(t, b.look("guessable", "ada"), http.StatusBadRequest, "key_invalid")
	b.charged(1)
}

// look asks for the answer of a key.
func (b *bed) look(key, user string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, "/charges/answer", nil)
	r.Header.Set("Idempotency-Key", key)
	r.Header.Set("User", user)
	w := httptest.NewRecorder()
	b.Lookup(w, r)
	return w
}
