package webhook_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
)

func times(count int, element string) string {
	return "[" + strings.Repeat(element+",", count-1) + element + "]"
}

func TestIngest_RefusesWhatGrowsManyTimesWhenItIsSplit(t *testing.T) {
	t.Parallel()
	long := `"` + strings.Repeat("x", 50_000) + `"`
	change := func(value string) string { return `{"entry": [{"changes": [{"value": {` + value + `}}]}]}` }
	for name, c := range map[string]struct{ sender, body string }{
		"elements":        {"sendgrid", times(10_001, `{"event": "open"}`)},
		"nested elements": {"meta", `{"entry": ` + times(4, `{"messaging": `+times(10_000, "1")+`}`) + `}`},
		"messages":        {"meta", change(`"messages": ` + times(10_001, "1"))},
		"an object":       {"meta", `{"object": ` + long + `, "entry": ` + times(1000, "{}") + `}`},
		"a time":          {"meta", `{"entry": [{"time": ` + long + `, "changes": ` + times(1000, "{}") + `}]}`},
		"metadata":        {"meta", change(`"metadata": ` + long + `, "messages": ` + times(1000, "{}"))},
		"a contact":       {"meta", change(`"contacts": [{"wa_id": "1", "profile": ` + long + `}], "messages": ` + times(1000, `{"from": "1"}`))},
	} {
		p := peers()[c.sender]
		b := setup(t, p.sender, nil)
		require.Equal(t, http.StatusRequestEntityTooLarge, b.post(p.with(c.body, "", 0)).Code, name)
		require.Empty(t, b.stored(), name)
	}
}

func TestIngest_TakesMoreEventsWithMaxBodyBytes(t *testing.T) {
	t.Parallel()
	p := peers()["hubspot"]
	b := setup(t, p.sender, func(c *webhook.Config) { c.MaxBodyBytes = 1_000_100 })
	b.status(http.StatusBadRequest, p.with(`[{"eventId": 1},`+times(10_000, "0")[1:], "", 0))
	require.Len(t, b.stored(), 1)
}

// The ID by content is the digest of what encoding/json writes of an event, as in the claims of every release.
func FuzzOneEvent_ByContent(f *testing.F) {
	f.Add([]byte(`{"b": [1.0, {"a": {}}, [], ","], "a": {"try": 1, "": "\ud83d<é\u2028\u007f\b"}, "a.try": 2, "\u0062": {"z": null, "y": [{}]}}`), "a.try")
	f.Add([]byte(`{"a": [{"a": 1}], "b": 1}`), "a.a")
	f.Add([]byte("{\"\xff\": 1, \"\xfe\": 2, \"a\": 3}"), "a")
	f.Fuzz(func(t *testing.T, body []byte, except string) {
		events, err := webhook.OneEvent{ByContent: true, Except: []string{except}}.Read(&webhook.Request{Body: body})
		if require.Equal(t, json.Valid(body), err == nil); err != nil {
			return
		}
		decoder := json.NewDecoder(bytes.NewReader(body))
		decoder.UseNumber()
		var document any
		require.NoError(t, decoder.Decode(&document))
		object, _ := document.(map[string]any)
		names := strings.Split(except, ".")
		for _, name := range names[:len(names)-1] {
			object, _ = object[name].(map[string]any)
		}
		delete(object, names[len(names)-1])
		written, err := json.Marshal(document)
		require.NoError(t, err)
		require.Equal(t, []string{fmt.Sprintf("%x", sha256.Sum256(written))}, events[0].ID)
	})
}
