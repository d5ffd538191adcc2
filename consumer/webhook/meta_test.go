package webhook_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
)

func TestMeta_ChallengeNeedsTheVerifyToken(t *testing.T) {
	t.Parallel()
	b := setup(t, webhook.Meta("chosen", ours...), nil)
	with := func(token string) *http.Request {
		return httptest.NewRequest(http.MethodGet, "/?hub.mode=subscribe&hub.challenge=1158201444&hub.verify_token="+token, nil)
	}
	require.Equal(t, "1158201444", b.status(http.StatusOK, with("chosen")).Body.String())
	require.Empty(t, b.status(http.StatusUnauthorized, with("")).Body.String())
}

func TestMeta_EachMessageAndStatusOfWhatsAppIsAnEvent(t *testing.T) {
	t.Parallel()
	p := peers()["meta"]
	b := setup(t, p.sender, nil)
	change := func(lists string) string {
		return `{"field": "messages", "value": {"metadata": {"phone_number_id": "7"}, ` + lists + `}}`
	}
	send := func(events int, lists string) {
		t.Helper()
		b.stores(events, p.with(`{"object": "whatsapp_business_account", "entry": [{"id": "1", "changes": [`+change(lists)+`]}]}`, "", 0))
	}
	send(1, `"messages": [{"id": "m1"}]`)
	send(1, `"messages": [{"id": "m1"}, {"id": "m2"}]`)
	send(1, `"messages": [{"id": "m2"}], "statuses": [{"id": "m0", "status": "sent"}]`)
	send(1, `"statuses": [{"id": "m0", "status": "sent"}, {"id": "m0", "status": "read"}]`)
	require.Equal(t, change(`"messages": [{"id": "m1"}]`), b.payloads()[0])
	require.JSONEq(t, change(`"messages": [{"id": "m2"}]`), b.payloads()[1])
	require.JSONEq(t, change(`"statuses": [{"id": "m0", "status": "sent"}]`), b.payloads()[2])
	require.Subset(t, b.stored()[1].Headers, map[string]string{
		webhook.HeaderMetaObject: "whatsapp_business_account", webhook.HeaderScope: "1", webhook.HeaderType: "messages",
	})
}

func TestMeta_EntriesOfPagesAreTakenApart(t *testing.T) {
	t.Parallel()
	p := peers()["meta"]
	b := setup(t, p.sender, nil)
	send := func(events int, entries string) {
		t.Helper()
		b.stores(events, p.with(`{"object": "page", "entry": [`+entries+`]}`, "", 0))
	}
	send(2, `{"id": "1", "time": 1, "messaging": [{"timestamp": 1}, {"timestamp": 2}]}`)
	send(1, `{"id": "1", "time": 9, "messaging": [{"timestamp": 2}]}, {"id": "2", "time": 9, "standby": [{"timestamp": 2}]}`)
	send(1, `{"id": "1", "time": 1, "changes": [{"field": "name", "value": "Ada"}]}`)
	send(1, `{"id": "1", "time": 2, "changes": [{"field": "name", "value": "Ada"}]}`)
	send(1, `{"id": "1", "time": 2, "changed_fields": ["name"]}`)
}

func TestMeta_EventOfWhatsAppHasOnlyItsOwnContact(t *testing.T) {
	t.Parallel()
	const ana, bo, cy = `{"wa_id": "1", "profile": {"name": "Ana"}}`, `{"wa_id": "2"}`, `{"user_id": "BR.3"}`
	read := func(contacts, lists string) (found []string) {
		events, err := peers()["meta"].sender.Events.Read(&webhook.Request{
			Body: []byte(`{"entry": [{"changes": [{"value": {"contacts": [` + contacts + `], ` + lists + `}}]}]}`),
		})
		require.NoError(t, err)
		for _, event := range events {
			var change struct {
				Value struct{ Contacts json.RawMessage }
			}
			require.NoError(t, json.Unmarshal(event.Payload, &change))
			found = append(found, string(change.Value.Contacts))
		}
		return found
	}
	only := func(contact string) string { return "[" + strings.ReplaceAll(contact, " ", "") + "]" }
	require.Equal(t, []string{only(bo), only(ana), only(cy), "", only(ana)}, read(ana+","+bo+","+cy,
		`"messages": [{"from": "2"}, {"from": "1"}, {"from_user_id": "BR.3"}, {"from": "9"}], "statuses": [{"recipient_id": "1"}]`))
	require.Equal(t, []string{only(ana), only(ana)}, read(ana, `"messages": [{"from": "01"}, {"from": "01"}]`), "the number is written otherwise")
	require.Equal(t, []string{only(ana), ""}, read(ana, `"messages": [{"from": "1"}], "statuses": [{"recipient_id": "2"}]`))
}
