package webhook

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
)

// Adyen returns the Sender for Adyen's standard payment webhook. keys are the endpoint's HMAC keys, in hexadecimal.
// Each notification item is a separate event, scoped to its merchant account. Adyen signs eight fields of an item,
// including its identity, amount and outcome; only the connection protects the rest. Adyen retries for 30 days.
//
// Adyen may correct details in a duplicate, and a capture or a refund can fail twice under one identity. Such an event is a dead letter.
// A CAPTURE whose reason says that it was recaptured is a new event. Webhooks signed in the HmacSignature header are not supported.
// docs/webhooks.md has recipes for those, and for storing each correction.
func Adyen(keys ...string) Sender {
	return Sender{
		Name: "adyen", Signature: newAdyenSignature(keys), Events: List{Field: adyenItems, Each: ReaderFunc(readAdyen)},
		Accepted: "[accepted]",
		Resends:  30 * day,
	}
}

// adyenSignature verifies the signature that each item contains.
type adyenSignature struct {
	Keys  Secrets
	Fault error
}

func newAdyenSignature(keys Secrets) adyenSignature {
	made := adyenSignature{Fault: keys.check()}
	for i, text := range keys {
		key, err := hex.DecodeString(trimmed(text))
		if err != nil {
			made.Fault = errors.Join(made.Fault, fmt.Errorf("key %d of %d is not in hexadecimal", i+1, len(keys)))
		}
		made.Keys = append(made.Keys, string(key))
	}
	return made
}

func (s adyenSignature) check() error { return s.Fault }

// adyenSigned are the fields that are signed, in their order.
var adyenSigned = []string{
	"pspReference", "originalReference", "merchantAccountCode", "merchantReference",
	"amount.value", "amount.currency", "eventCode", "success",
}

func (s adyenSignature) Verify(_ context.Context, r *Request) error {
	items, err := r.list(adyenItems)
	if err != nil || items.Len() == 0 {
		return ErrSignature
	}
	for item := range items.Items() {
		if !s.signed(item.Raw()) {
			return ErrSignature
		}
	}
	return nil
}

// signed reports whether an item's signature is valid. It allows colons only in merchantReference: they separate
// the signed fields, and could shift text from one field into the next.
func (s adyenSignature) signed(element []byte) bool {
	outer := membersOf(element)
	_, genuine := outer.text(adyenItem)
	item := membersOf(outer[adyenItem])
	signed := make([]string, len(adyenSigned))
	for i, field := range adyenSigned {
		text, ok := item.text(field)
		genuine = genuine && ok && (field == "merchantReference" || !strings.Contains(text, ":"))
		signed[i] = text
	}
	encoded, _ := item.text("additionalData.hmacSignature")
	signature, _ := base64.StdEncoding.DecodeString(encoded)
	return genuine && s.Keys.signed(sha256.New, [][]byte{signature}, []byte(strings.Join(signed, ":")))
}

// adyenItem is the only member of a notification item.
const adyenItem = "NotificationRequestItem"

// adyenItems is the member that lists the notification items.
const adyenItems = "notificationItems"

// readAdyen parses the whole item to reject duplicate members, such as a second amount next to the signed one.
func readAdyen(r *Request) ([]Event, error) {
	if _, err := dedup.ParseJSONFields(r.Body); err != nil {
		return nil, err
	}
	field := func(name string) Place { return Place{Field: adyenItem + "." + name} }
	events, err := OneEvent{
		// The time of the event may differ from try to try.
		ID:    []Place{field("eventCode"), field("pspReference"), field("success")},
		Scope: field("merchantAccountCode"), Type: field("eventCode"),
	}.Read(r)
	if err != nil {
		return events, err
	}
	recurs := slices.Contains([]string{"CAPTURE_FAILED", "REFUND", "REFUND_FAILED"}, events[0].Type)
	// A capture that Adyen repeats after CAPTURE_FAILED may differ from the first in its reason only. That is not
	// signed, so it selects one further id and no more.
	if events[0].Type == "CAPTURE" && strings.Contains(strings.ToLower(r.Field(adyenItem+".reason")), "recaptured") {
		events[0].ID, recurs = append(events[0].ID, "recaptured"), true
	}
	varying := []string{adyenItem + ".additionalData.hmacSignature"}
	if !recurs { // otherwise only the time tells a return from a retry
		varying = append(varying, adyenItem+".eventDate")
	}
	events[0].variant = r.contentID(varying...)
	return events, nil
}
