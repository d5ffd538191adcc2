package provider

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"fmt"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/oncebox/oncebox/dedup"
)

// Limits of names, in bytes.
const (
	maxStepBytes      = 128
	maxOperationBytes = 255
	// minSecretBytes is long enough to be unguessable.
	minSecretBytes = 16
)

// Form is the format of derived keys.
type Form string

const (
	// UUIDForm is 36 characters. With a secret it is shaped like version 4, and unguessable without that secret.
	// Otherwise it is version 5, and can be computed from the intent.
	UUIDForm Form = "uuid"
	// ReferenceForm is 26 digits and capital letters without I, L, O and U, of which the first 16
	// are already unique: for fields that people read and banks cut off.
	ReferenceForm Form = "reference"
)

// The domains keep what is derived here apart from each other and from everything else. Never
// change one: a handler that runs again after an upgrade would charge again.
const (
	keyDomain  = "oncebox provider key 1"
	uetrDomain = "oncebox UETR 1"
)

// namespace is that of our UUIDs of version 5.
var namespace = uuid.NewSHA1(uuid.NameSpaceDNS, []byte("oncebox"))

// DeriveKey computes the key of a call: the same on every machine and in every release. The
// secret is optional, at least 16 bytes. Errors name the field at fault, never its value.
func DeriveKey(form Form, secret []byte, intent Intent, step, operation string) (string, error) {
	wrong := []error{intent.validate(), checkText("operation", operation, maxOperationBytes), checkSecret(secret)}
	if step != "" {
		wrong = append(wrong, checkText("step", step, maxStepBytes))
	}
	if err := errors.Join(wrong...); err != nil {
		return "", err
	}
	key, err := intent.Key.Canonical()
	if err != nil {
		return "", err
	}
	parts := []string{keyDomain, string(form), intent.Consumer, key.Scope, key.ID, step, operation, strconv.Itoa(intent.Generation)}
	if intent.Namespace != "" { // without one, keys are those of earlier releases
		parts = append(parts, intent.Namespace)
	}
	of := dedup.JoinParts(parts...)
	switch {
	case form == ReferenceForm:
		return reference(digest(secret, of)), nil
	case len(secret) > 0:
		return shapedUUID(digest(secret, of)), nil
	}
	return uuid.NewSHA1(namespace, []byte(of)).String(), nil
}

// Reference returns a text for the provider's records, such as a merchant reference or invoice number, by which a
// payment can be found after a lost answer. It has 26 digits and capital letters, is the same on every run of the
// generation, and is not secret. It returns [ErrNoIntent] outside a handler or reconciler, and [ErrNoReference] if the
// reference can be neither derived nor looked up.
func Reference(ctx context.Context) (string, error) {
	found, ok := runFrom(ctx)
	if !ok {
		return "", ErrNoIntent
	}
	if found.references == nil {
		return DeriveKey(ReferenceForm, nil, found.intent, stepFrom(ctx), "reference")
	}
	if stored := found.references[stepFrom(ctx)]; stored != "" {
		return stored, nil
	}
	return "", ErrNoReference
}

// ErrNoReference means that an intent's key is withheld and no reference is stored for the step: the step made no call
// through this package, or made it before schema version 7. It does not prove that nothing happened.
var ErrNoReference = errors.New("the intent's key is withheld, and no reference is stored for this step")

// UETR derives the ISO 20022 end-to-end reference from a transfer's key. It is shaped like a version 4 UUID, since
// banks refuse other versions.
func UETR(key string) string { return shapedUUID(digest(nil, dedup.JoinParts(uetrDomain, key))) }

func digest(secret []byte, of string) [sha256.Size]byte {
	if len(secret) == 0 {
		return sha256.Sum256([]byte(of))
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(of))
	return [sha256.Size]byte(mac.Sum(nil))
}

// shapedUUID sets version 4 and the variant as RFC 9562 has them.
func shapedUUID(sum [sha256.Size]byte) string {
	id := uuid.UUID(sum[:16])
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id.String()
}

// letters are easy to distinguish in print and on the phone.
const letters = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"

func reference(sum [sha256.Size]byte) string {
	return base32.NewEncoding(letters).WithPadding(base32.NoPadding).EncodeToString(sum[:16])
}

func checkSecret(secret []byte) error {
	if len(secret) > 0 && len(secret) < minSecretBytes {
		return fmt.Errorf("Secret: %d bytes, fewer than %d", len(secret), minSecretBytes)
	}
	return nil
}

func checkText(field, text string, limit int) error {
	switch {
	case text == "":
		return fmt.Errorf("%s: is empty", field)
	case len(text) > limit:
		return fmt.Errorf("%s: has %d bytes, more than %d", field, len(text), limit)
	case !utf8.ValidString(text):
		return fmt.Errorf("%s: is not valid UTF-8", field)
	}
	for _, r := range text {
		if !unicode.IsPrint(r) {
			return fmt.Errorf("%s: holds the character %U, which is not printable", field, r)
		}
	}
	return nil
}
