package httpguard_test

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// with changes the media type and the body of a request.
func with(media, body string) func(*http.Request) {
	return func(r *http.Request) {
		r.Header.Set("Content-Type", media)
		r.Body = io.NopCloser(strings.NewReader(body))
	}
}

func target(path, query string) func(*http.Request) {
	return func(r *http.Request) { r.URL.Path, r.URL.RawQuery = path, query }
}

func plainForm(body string) func(*http.Request) {
	return with("application/x-www-form-urlencoded", body)
}

// parts makes a multipart form of fields such as "a=1".
func parts(boundary string, fields ...string) func(*http.Request) {
	var body strings.Builder
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		fmt.Fprintf(&body, "--%s\r\nContent-Disposition: form-data; name=%q\r\n\r\n%s\r\n", boundary, name, value)
	}
	return with("multipart/form-data; boundary="+boundary, body.String()+"--"+boundary+"--\r\n")
}

// Release d158059e stored the digest of a form's bytes.
func TestMiddleware_AFormThatWasStoredUnsortedIsKnownAgain(t *testing.T) {
	t.Parallel()
	for digest, form := range map[string]func(*http.Request){
		"01b8f94b5d28a98ee3e4fa90e1dc7f2a0b79e6d67f86a58cfb18dadd7be049cb1f": plainForm("b=2&a=1"),
		"015e82592d20175eb6e148d60b563c4431f72e5d70a9c52943d0bde6d345ef0b69": parts("b1", "b=2", "a=1"),
	} {
		b := setup(t, nil)
		stored, err := hex.DecodeString(digest)
		require.NoError(t, err)
		request := consumer.Request{Key: dedup.Key{Scope: "ada", ID: key}}
		request.Fingerprint, err = dedup.FingerprintFrom(stored)
		require.NoError(t, err)
		release, err := consumer.NewLeased(b.store, consumer.LeasedConfig{Config: consumer.Config{Name: "charges", Key: consumer.NoMessages()}, Recovery: consumer.Manual()})
		require.NoError(t, err)
		_, err = release.Do(t.Context(), request, func(context.Context) (store.Answer, error) { return store.Answer{Code: http.StatusAccepted}, nil })
		require.NoError(t, err)

		require.Equal(t, http.StatusAccepted, b.send(order(key, form), b.charge).Code)
		b.charged(0)
	}
}

// setupEndpoint is setup for a transactional endpoint.
func setupEndpoint(t *testing.T) *bed {
	t.Helper()
	b := setup(t, nil)
	var err error
	b.Guard, err = httpguard.NewTransactional(b.store.Store, httpguard.Config{Name: "charges", Scope: userOf})
	require.NoError(t, err)
	return b
}

// A leased guard stores the digest of all releases. Those with endpoints compare its start with the last 16 bytes of an endpoint's.
func TestMiddleware_AnUnsortedFormIsStoredSoThatEarlierReleasesKnowItsRetry(t *testing.T) {
	t.Parallel()
	for stored, b := range map[string]*bed{
		"01b8f94b5d28a98ee3e4fa90e1dc7f2a0b79e6d67f86a58cfb18dadd7be049cb1f": setup(t, nil),
		"01ff74797065648cf865a13c78aa84c925b8f94b5d28a98ee3e4fa90e1dc7f2a0b": setupEndpoint(t),
	} {
		b.send(order(key, plainForm("b=2&a=1")), b.charge)
		records, err := b.store.ListRecords(t.Context(), store.RecordQuery{Consumer: "charges", Which: store.ChooseCompleted}, 1)
		require.NoError(t, err)
		held, err := b.store.Find(t.Context(), records[0].ClaimID, "ada")
		require.NoError(t, err)
		require.Equal(t, stored, hex.EncodeToString(held.Record.Fingerprint.Bytes()))
	}
}

func TestEndpoint_KnowsAFormInAnyOrder(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second func(*http.Request)
		same          bool
	}{
		"form in another order":        {plainForm("b=2&a=x+y"), plainForm("a=x%20y&b=2"), true},
		"form that is sorted second":   {plainForm("b=2&a=1"), plainForm("a=1&b=2"), true},
		"form that is never sorted":    {plainForm("b=2&c=3&a=1"), plainForm("c=3&a=1&b=2"), true},
		"form with a list that moves":  {plainForm("i%5B%5D=b&i%5B%5D=a&c=1"), plainForm("c=1&i[]=b&i[]=a"), true},
		"form with stray marks":        {plainForm("a=5%&c=1;x&b=1"), plainForm("c=1;x&b=1&a=5%"), true},
		"parts in another order":       {parts("b1", "c=3", "a=1", "b=2"), parts("b2", "b=2", "c=3", "a=1"), true},
		"unsorted forms that differ":   {plainForm("b=2&a=1"), plainForm("b=3&a=1"), false},
		"form with a list of objects":  {plainForm("i[][n]=a&i[][q]=1&i[][n]=b"), plainForm("i[][n]=a&i[][n]=b&i[][q]=1"), false},
		"parts with a list of objects": {parts("b1", "i[][n]=a", "i[][q]=1", "i[][n]=b"), parts("b2", "i[][n]=a", "i[][n]=b", "i[][q]=1"), false},
		"form with a bare name":        {plainForm("b&a=1"), plainForm("a=1&b="), false},
		"parts with values swapped":    {parts("b1", "b=2", "a=1"), parts("b2", "b=1", "a=2"), false},
		"parts with a list turned":     {parts("b1", "b=0", "a=1", "a=2"), parts("b2", "b=0", "a=2", "a=1"), false},
		"sorted first":                 {plainForm("a=1&b=2"), plainForm("b=2&a=1"), true},
	} {
		b := setupEndpoint(t)
		first := b.send(order(key, c.first), b.charge)
		require.Equal(t, http.StatusCreated, first.Code, name)
		if second := b.send(order(key, c.second), b.charge); c.same {
			replayed(t, first, second)
		} else {
			refused(t, second, http.StatusUnprocessableEntity, "key_reused")
		}
	}
}

func TestMiddleware_KnowsARequestAgain(t *testing.T) {
	t.Parallel()
	form := func(boundary, amount string) func(*http.Request) {
		return with("multipart/form-data; boundary="+boundary,
			"--"+boundary+"\r\nContent-Disposition: form-data; name=\"amount\"\r\n\r\n"+amount+"\r\n--"+boundary+"--\r\n")
	}
	for name, c := range map[string]struct {
		first, second func(*http.Request)
		same          bool
	}{
		"header that is not its own":  {nil, func(r *http.Request) { r.Header.Set("X-Request-Id", "2") }, true},
		"JSON, members in any order":  {nil, with("application/json; charset=utf-8", `{"currency":"EUR","amount":100.0}`), true},
		"JSON, other value":           {nil, with("application/json", `{"amount": 101, "currency": "EUR"}`), false},
		"JSON that is none":           {with("application/json", `{"a": 1, "a": 2}`), with("application/json", `{"a": 1, "a": 3}`), false},
		"text, one space more":        {with("text/plain", "a b"), with("text/plain", "a  b"), false},
		"other media type":            {with("text/plain", "1"), with("text/html", "1"), false},
		"other method":                {nil, func(r *http.Request) { r.Method = http.MethodPatch }, false},
		"other path":                  {target("/a", ""), target("/b", ""), false},
		"query in another order":      {target("/a", "x=1&y=2"), target("/a", "y=2&x=1"), true},
		"other query":                 {target("/a", "x=1"), target("/a", "x=2"), false},
		"query that can't be read":    {target("/a", "x=1;y"), target("/a", "x=2;y"), false},
		"form with another separator": {form("b1", "100"), form("b2", "100"), true},
		"form that was sorted first":  {plainForm("a=1&b=2"), plainForm("b=2&a=1"), true},
		"form with values swapped":    {plainForm("b=2&a=1"), plainForm("a=2&b=1"), false},
		"form with a list turned":     {plainForm("a=1&a=2"), plainForm("a=2&a=1"), false},
		"form that can't be read":     {plainForm("a=%&b=1"), plainForm("a=%%&b=1"), false},
		"JSON that is called a form":  {plainForm(`{"a": "x+y"}`), plainForm(`{"a": "x y"}`), false},
		"form with another value":     {form("b1", "100"), form("b2", "101"), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, nil)
			first := b.send(order(key, c.first), b.charge)
			require.Equal(t, http.StatusCreated, first.Code)
			second := b.send(order(key, c.second), b.charge)
			if c.same {
				replayed(t, first, second)
			} else {
				refused(t, second, http.StatusUnprocessableEntity, "key_reused")
			}
		})
	}
}

func TestMiddleware_FieldsCanBeNamed(t *testing.T) {
	t.Parallel()
	for body, same := range map[string]bool{
		`{"order": {"amount": "1.00"}, "sent_at": 2}`: true,
		`{"order": {"amount": 1.01}, "sent_at": 1}`:   false,
		`{"order": {"amount": 1.001}, "sent_at": 1}`:  false, // unreadable: compared whole
		`no JSON`: false,
	} {
		b := setup(t, func(config *httpguard.Config) {
			config.Fields = []dedup.Field{{Name: "order.amount", Decimal: true, Scale: 2}}
		})
		first := b.send(order(key, with("text/plain", `{"order": {"amount": 1}, "sent_at": 1}`)), b.charge)
		second := b.send(order(key, with("text/plain", body)), b.charge)
		if same {
			replayed(t, first, second)
		} else {
			refused(t, second, http.StatusUnprocessableEntity, "key_reused")
		}
	}
}

func TestMiddleware_ABodyWithoutTheNamedFieldsIsComparedWhole(t *testing.T) {
	t.Parallel()
	for _, bodies := range [][2]string{{`[{"amount": 1}]`, `[{"amount": 2}]`}, {`{"refund": 1}`, `{"refund": 2}`}} {
		b := setup(t, func(config *httpguard.Config) { config.Fields = []dedup.Field{{Name: "amount"}} })
		first := b.send(order(key, with("application/json", bodies[0])), b.charge)
		replayed(t, first, b.send(order(key, with("application/json", " "+bodies[0])), b.charge))
		refused(t, b.send(order(key, with("application/json", bodies[1])), b.charge), http.StatusUnprocessableEntity, "key_reused")
	}
}

// As a check against CSRF does it.
func TestMiddleware_ABodyThatWasReadOutsideIsComparedOrRefused(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	form := func(amount string) *http.Request {
		r := order(key, with("application/x-www-form-urlencoded", "amount="+amount))
		require.Equal(t, amount, r.PostFormValue("amount"))
		return r
	}
	first := b.send(form("1"), b.charge)
	replayed(t, first, b.send(form("1"), b.charge))
	refused(t, b.send(form("2"), b.charge), http.StatusUnprocessableEntity, "key_reused")

	refused(t, b.send(order(otherKey, func(r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }), b.charge), http.StatusInternalServerError, "body_gone")
	b.charged(1)
}

func TestMiddleware_EndpointsBehindAStrippedPrefixAreApart(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	post := func(shop string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, shop+"/charges", nil)
		r.Header = order(key, nil).Header
		w := httptest.NewRecorder()
		http.StripPrefix(shop, b.Middleware(http.HandlerFunc(b.charge))).ServeHTTP(w, r)
		return w
	}
	replayed(t, post("/shops/1"), post("/shops/1"))
	refused(t, post("/shops/2"), http.StatusUnprocessableEntity, "key_reused")
}

// These digests are stored. They are never edited: a release that makes others refuses retries
// of what the one before it has handled.
func TestMiddleware_FingerprintsStayAsTheyAre(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*httpguard.Config){
		"01712471a48dcdeb4ab2d2de01ea51f189f4c46067dc5d3be7224b5806fc1520e6": nil,
		"0178dea9203375ba8ccd689b42ec7f1665b8231f76d6a787aa6e0d9056a71461e8": func(config *httpguard.Config) { config.Fields = []dedup.Field{{Name: "amount"}} },
		"01bef6b38c3691cda5e1d19682513c5806b7c11748a1789c5bfdf8571368282107": func(config *httpguard.Config) { config.Pepper = []byte("0123456789abcdef") },
	} {
		b := setup(t, change)
		b.send(order(key, target("/charges", "b=2&a=1")), b.charge)
		require.Equal(t, want, hex.EncodeToString(b.record(key).Record.Fingerprint.Bytes()))
	}
}

func TestMiddleware_TheHandlerGetsTheBodyWhole(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) { config.MaxBodyBytes = 10 })
	var got []byte
	read := func(w http.ResponseWriter, r *http.Request) {
		var err error
		got, err = io.ReadAll(r.Body)
		require.NoError(t, errors.Join(err, r.Body.Close()))
		b.charge(w, r)
	}
	b.send(order(key, with("text/plain", "0123456789")), read)
	require.Equal(t, "0123456789", string(got))
	refused(t, b.send(order(otherKey, with("text/plain", "0123456789x")), read), http.StatusRequestEntityTooLarge, "body_too_large")
	broken := func(r *http.Request) {
		r.Body = io.NopCloser(iotest.TimeoutReader(iotest.OneByteReader(strings.NewReader("123"))))
	}
	refused(t, b.send(order(otherKey, broken), read), http.StatusBadRequest, "body_incomplete")
	b.charged(1)
}

// large is a request of more than dedup.MaxJSONBytes.
func large(amount, sentAt int) *http.Request {
	return order(key, with("application/json", fmt.Sprintf(`{"amount": %d, "sent_at": %d, "scan": %q}`, amount, sentAt, strings.Repeat("x", dedup.MaxJSONBytes))))
}

func TestMiddleware_FieldsHoldForEachBodyThatIsAccepted(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *httpguard.Config) {
		config.MaxBodyBytes, config.Fields = 2<<20, []dedup.Field{{Name: "amount"}}
	})
	first := b.send(large(1, 1), b.charge)
	replayed(t, first, b.send(large(1, 2), b.charge))
	refused(t, b.send(large(2, 1), b.charge), http.StatusUnprocessableEntity, "key_reused")
	b.charged(1)
}

// Release 1f313ed stored the digest of such a body's bytes, with or without Fields.
func TestMiddleware_ALargeBodyThatWasStoredWholeIsKnownAgain(t *testing.T) {
	t.Parallel()
	var config httpguard.Config
	b := setup(t, func(its *httpguard.Config) { its.MaxBodyBytes = 2 << 20; config = *its })
	first := b.send(large(1, 1), b.charge)
	require.Equal(t, "01d4ca29ca478610aae99d8054b62a3f0ee445cd02fca190a637fbaeca6cdfa9ad", hex.EncodeToString(b.record(key).Record.Fingerprint.Bytes()))
	config.Fields = []dedup.Field{{Name: "amount"}}
	var err error
	b.Guard, err = httpguard.New(b.store, config)
	require.NoError(t, err)
	replayed(t, first, b.send(large(1, 1), b.charge))
	refused(t, b.send(large(2, 1), b.charge), http.StatusUnprocessableEntity, "key_reused")
	b.charged(1)
}
