package webhook_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

func TestList_EventsThatAreMixedAnewAreStoredOnce(t *testing.T) {
	t.Parallel()
	p := peers()["eventbridge"]
	p.sender.Events = webhook.List{Field: "data.events", Each: webhook.OneEvent{ID: []webhook.Place{{Field: "id"}}}}
	b := setup(t, p.sender, nil)
	b.stores(2, p.with(`{"data": {"events": [{"id": 1}, { "id":2 }]}}`, "", 0))
	b.stores(1, p.with(`{"data": {"events": [{"id": 3}, {"id": 2}]}}`, "", 0))
	for _, body := range []string{`{}`, `[]`, `{"data": {"events": null}}`, `{"data": {"events": [{"id": 5, "id": 6}, {"id": 4}]}}`} {
		b.status(http.StatusBadRequest, p.with(body, "", 0))
	}
	require.ElementsMatch(t, []string{`{"id": 1}`, `{ "id":2 }`, `{"id": 3}`, `{"id": 4}`}, b.payloads())
}

func TestOneEvent_ContentIsAnID(t *testing.T) {
	t.Parallel()
	p := peers()["eventbridge"]
	p.sender.Events = webhook.OneEvent{ByContent: true, Except: []string{"meta.try", "no.such.field"}}
	b := setup(t, p.sender, nil)
	b.stores(1, p.with(`{"n": 9007199254740992, "meta": {"try": 1, "by": "é<"}}`, "", 0))
	b.stores(0, p.with(`{"meta":{"by":"\u00e9<","try":2},"n":9007199254740992}`, "", 0))
	b.stores(1, p.with(`{"n": 9007199254740993, "meta": {"try": 1, "by": "é<"}}`, "", 0))
	digest := sha256.Sum256([]byte(`{"meta":{"by":"é\u003c"},"n":9007199254740992}`))
	require.Equal(t, fmt.Sprintf("11:eventbridge,0:,64:%x", digest), b.stored()[0].Headers[webhook.HeaderID], "claims hold it, so it never changes")
}

func TestOneEvent_IDIsFoundWhateverElseTheEventHolds(t *testing.T) {
	t.Parallel()
	for name, detail := range map[string]string{
		"a long text":    `"` + strings.Repeat("x", dedup.MaxJSONBytes) + `"`,
		"deep lists":     strings.Repeat("[", 100) + strings.Repeat("]", 100),
		"a huge number":  "1e99999",
		"a member twice": `{"a": 1, "a": 2}`,
	} {
		events, err := peers()["eventbridge"].sender.Events.Read(&webhook.Request{Body: []byte(`{"detail": ` + detail + `, "id": "e-1"}`)})
		require.NoError(t, err, name)
		require.Equal(t, []string{"e-1"}, events[0].ID, name)
	}
}

func TestHMAC_TimeMayBeInMillisecondsAndAsOldAsItIsSaid(t *testing.T) {
	t.Parallel()
	sender := peers()["stripe"].sender
	sender.Signature = webhook.HMAC{Secrets: ours, Header: "S", Signed: "{time}{body}", TimeHeader: "T", Milliseconds: true, MaxAge: time.Hour}
	b := setup(t, sender, nil)
	oldest, newest := noon.Add(-time.Hour).UnixMilli(), noon.Add(webhook.Tolerance).UnixMilli()
	for count, want := range map[int64]int{
		oldest: http.StatusOK, newest: http.StatusOK,
		oldest - 1: http.StatusUnauthorized, newest + 1: http.StatusUnauthorized, noon.Unix(): http.StatusUnauthorized,
	} {
		at, body := fmt.Sprint(count), `{"id": 1}`
		b.status(want, posting("/", body, "T", at, "S", fmt.Sprintf("%x", mac(sha256.New, ours[0], at+body))))
	}
}

func TestAnyOf_RefusesForGoodOnlyWhatAllRefuse(t *testing.T) {
	t.Parallel()
	says := func(err error) webhook.VerifierFunc {
		return func(context.Context, *webhook.Request) error { return err }
	}
	later, no := errors.New("can't tell"), says(webhook.ErrSignature)
	require.NoError(t, webhook.AnyOf{no, says(later), says(nil)}.Verify(t.Context(), nil))
	require.Equal(t, later, webhook.AnyOf{no, says(later), no}.Verify(t.Context(), nil))
	require.Equal(t, webhook.ErrSignature, webhook.AnyOf{no, no}.Verify(t.Context(), nil))
}

func TestNew_NamesThePartOfADescriptionThatIsWrong(t *testing.T) {
	t.Parallel()
	for fault, sender := range map[string]webhook.Sender{
		"Events: Each: missing":               {Events: webhook.List{}},
		"Events: Each: ID: no place":          {Events: webhook.List{Each: webhook.OneEvent{}}},
		"Except: goes with ByContent":         {Events: webhook.OneEvent{Except: []string{"try"}}},
		"set Sure":                            {Events: webhook.OneEvent{ID: []webhook.Place{{Header: "Linear-Delivery"}}}},
		"no verifier is given":                {Signature: webhook.AnyOf{}},
		"verifier 2 of 2: no secret is given": {Signature: webhook.AnyOf{tokens, webhook.Token{}}},
		"Query: is set beside Header":         {Signature: webhook.Token{Header: "A", Query: "a"}},
		"TimeHeader: missing":                 {Signature: webhook.HMAC{Milliseconds: true}},
		"MaxAge: -1s is negative":             {Signature: webhook.HMAC{MaxAge: -time.Second}},
		"Challenge: Method:":                  {Challenge: webhook.Challenge{Echo: webhook.Place{Query: "say"}}},
		"Challenge: Echo: missing":            {Challenge: webhook.Challenge{Method: http.MethodPost}},
		"Challenge: Secret: no secret":        {Challenge: webhook.Challenge{Method: http.MethodGet, Secret: webhook.Token{}}},
	} {
		_, err := webhook.New(memory.New(), webhook.Config{Sender: sender})
		require.ErrorContains(t, err, fault)
	}
}

func TestStandardWebhooks_WithOnlyASecretSaysWhatComesFirst(t *testing.T) {
	t.Parallel()
	_, err := webhook.New(memory.New(), webhook.Config{Sender: webhook.StandardWebhooks("whsec_c2VjcmV0")})
	require.ErrorContains(t, err, "takes the sender's name first")
	require.NotContains(t, err.Error(), "c2VjcmV0")
}
