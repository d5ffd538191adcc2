package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"time"
)

// MicrosoftGraph returns the Sender for Microsoft Graph change and lifecycle notifications. clientStates are the
// clientState values of the subscriptions. It echoes the validation token with which Graph tests the endpoint. Each
// notification is a separate event, scoped to its tenant. Graph retries for 4 hours.
//
// Notifications are not signed: they contain the clientState, which is removed from the payload. Encrypted
// content is stored unchanged, and its validationTokens are not checked.
//
// A notification without an id or an ETag, as for drives, is identical for every change. It is stored on every
// delivery, and its handler must ask Graph what changed.
func MicrosoftGraph(clientStates ...string) Sender {
	states := graphStates{clientStates}
	return Sender{
		Name: "microsoftgraph", Signature: states, Events: List{Field: "value", Each: ReaderFunc(states.read)},
		Challenge: Challenge{Method: http.MethodPost, Echo: Place{Query: "validationToken"}},
		secrets:   []string{"clientState", "value.clientState"},
		Resends:   day,
		Timeout:   2 * time.Second, // Graph waits for 3
	}
}

var errForged = errors.New("clientState is none of those that are given")

// graphStates verifies each notification separately. Graph mixes subscriptions in a request, and an outdated
// clientState in one must not lose the events of the others.
type graphStates struct{ Secrets Secrets }

func (g graphStates) check() error { return g.Secrets.check() }

// Verify accepts a request with one genuine notification; read refuses the others.
func (g graphStates) Verify(_ context.Context, r *Request) error {
	notifications, _ := r.list("value")
	for one := range notifications.Items() {
		if g.genuine(one.Raw()) {
			return nil
		}
	}
	return ErrSignature
}

func (g graphStates) genuine(notification json.RawMessage) bool {
	if !bytes.Contains(notification, []byte("clientState")) { // keeps a long forged list cheap
		return false
	}
	state, _ := membersOf(notification).text("clientState")
	return g.Secrets.has(state)
}

func (g graphStates) read(r *Request) ([]Event, error) {
	if !g.genuine(r.Body) {
		return nil, errForged
	}
	var about struct {
		ResourceData struct {
			ETag string `json:"@odata.etag"`
		}
	}
	_ = json.Unmarshal(r.Body, &about) // on error there is no ETag
	id := rand.Text()
	if r.Field("id") != "" || about.ResourceData.ETag != "" {
		// A subscription may be renewed between two tries.
		id = r.contentID("subscriptionExpirationDateTime", "clientState", "encryptedContent")
	}
	return []Event{{
		ID: []string{r.Field("subscriptionId"), id}, Scope: r.Field("tenantId"),
		Type: cmp.Or(r.Field("lifecycleEvent"), r.Field("changeType")), Payload: r.Body,
	}}, nil
}
