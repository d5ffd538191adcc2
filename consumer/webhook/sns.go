package webhook

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// SNS returns the Sender for Amazon SNS. topics are the ARNs of the accepted topics; they are needed because every
// account's topics have valid signatures. Subscriptions to these topics are confirmed automatically. Raw delivery
// must be off, since it is unsigned. SNS retries for up to an hour, and a dead-letter queue can then keep the
// message for 14 days. The payload lacks the URLs and the token with which its readers could change the subscription.
func SNS(topics []string, certificates Certificates) Sender {
	verifier := snsSignature{topics, newKeyring(certificates, isSNS)}
	return Sender{
		Name:      "sns",
		Signature: verifier,
		Events:    OneEvent{ID: []Place{{Field: "MessageId"}}, Type: Place{Field: "Type"}},
		Handshake: verifier.confirm,
		Resends:   14 * day,
		secrets:   []string{"UnsubscribeURL", "SubscribeURL", "Token"},

		MaxBodyBytes: 2 << 20, // 256 KiB, if JSON escapes every byte
	}
}

type snsSignature struct {
	topics []string
	keys   *keyring
}

func (s snsSignature) check() error {
	if len(s.topics) == 0 || slices.Contains(s.topics, "") {
		return errors.New("no topic is given, or an empty one")
	}
	return nil
}

const snsConfirmation = "SubscriptionConfirmation"

// snsSigned are the fields that are signed, in their order. A subject may be missing.
var snsSigned = map[string][]string{
	"Notification":            {"Message", "MessageId", "Subject", "Timestamp", "TopicArn", "Type"},
	snsConfirmation:           {"Message", "MessageId", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type"},
	"UnsubscribeConfirmation": {"Message", "MessageId", "SubscribeURL", "Timestamp", "Token", "TopicArn", "Type"},
}

// Verify allows line breaks only in Message: they separate the signed fields, and could shift text from one field
// into the next.
func (s snsSignature) Verify(ctx context.Context, r *Request) error {
	message := membersOf(r.Body)
	read := func(field string) string { text, _ := message.text(field); return text }
	var signed []byte
	for _, field := range snsSigned[read("Type")] {
		text, ok := message.text(field)
		if !ok || field != "Message" && strings.Contains(text, "\n") {
			return ErrSignature
		}
		if field != "Subject" || message[field] != nil {
			signed = fmt.Appendf(signed, "%s\n%s\n", field, text)
		}
	}
	hash, known := map[string]crypto.Hash{"1": crypto.SHA1, "2": crypto.SHA256}[read("SignatureVersion")]
	address := read("SigningCertURL")
	if signed == nil || !known || !slices.Contains(s.topics, read("TopicArn")) || !snsCertificate.MatchString(address) {
		return ErrSignature
	}
	return s.keys.verify(ctx, address, r.At, hash, signed, read("Signature"))
}

// confirm confirms a subscription by fetching its SubscribeURL, which the signature covers.
func (s snsSignature) confirm(ctx context.Context, r *Request) (string, bool, error) {
	if r.Field("Type") != snsConfirmation { // an unreadable request is refused later, as an event
		return "", false, nil
	}
	address := r.Field("SubscribeURL")
	if !snsSubscription.MatchString(address) {
		return "", false, errors.New("confirm subscription: address is not one of SNS")
	}
	if _, err := s.keys.from.fetch(ctx, address, ""); err != nil {
		return "", false, fmt.Errorf("confirm subscription: %w", err)
	}
	return "", true, nil
}

// snsHost requires a region name, to exclude hosts that AWS customers can choose, such as that of a bucket called
// sns: sns.s3-us-west-2.amazonaws.com.
const snsHost = `^https://sns\.[a-z]{2,4}(-[a-z]+)+-[0-9]+\.amazonaws\.(com|com\.cn|eu)`

var (
	snsCertificate  = regexp.MustCompile(snsHost + `/SimpleNotificationService-[0-9A-Za-z]+\.pem$`)
	snsSubscription = regexp.MustCompile(snsHost + `/?\?`)
)

// isSNS reports whether name is sns.amazonaws.com or a regional variant.
func isSNS(name string) bool {
	return strings.HasPrefix(name, "sns") && (strings.HasSuffix(name, ".amazonaws.com") || strings.HasSuffix(name, ".amazonaws.com.cn") || strings.HasSuffix(name, ".amazonaws.eu"))
}
