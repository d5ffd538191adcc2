package db

import (
	"strings"

	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
)

// An encrypted message has its headers and payload in one ciphertext in the column payload, and sealedMark in the column
// headers or metadata, where one in clear has an object. A release without encryption fails to read that mark, so it
// neither publishes nor redrives ciphertext, and no table needs another column.
const sealedMark = `"sealed"`

// IsSealed reports whether the column headers or metadata, as text, is that of an encrypted message.
func IsSealed(headers string) bool { return !strings.HasPrefix(headers, "{") }

// sealedHeaders stands for sealedMark. No valid message has a header without a name.
var sealedHeaders = map[string]string{"": ""}

// Sealed returns an outbox message as it is stored with that ciphertext.
func Sealed(one store.Message, ciphertext []byte) store.Message {
	one.Headers, one.Payload = sealedHeaders, ciphertext
	return one
}

// Encrypts reports whether new content is encrypted.
func (d *DB) Encrypts() bool { return seal.Encrypts(d.Keys) }

// Seal returns an outbox message, which has its ID, encrypted. There must be keys.
func (d *DB) Seal(one store.Message) (store.Message, error) {
	ciphertext, err := seal.Message(d.Keys, seal.Outbox(one.ID, one.Topic, one.Key), one.Headers, one.Payload)
	return Sealed(one, ciphertext), err
}

// Content returns the columns metadata and payload of a dead letter or a deferred message. It encrypts them if new
// content is, or if they were encrypted before.
func (d *DB) Content(of seal.Row, metadata map[string]string, payload []byte, encode func(string) string, wasSealed bool) (string, []byte, error) {
	if wasSealed || d.Encrypts() {
		ciphertext, err := seal.Message(d.Keys, of, metadata, payload)
		return sealedMark, ciphertext, err
	}
	return EncodeMetadata(metadata, encode), PayloadOf(store.Message{Payload: payload}), nil
}

// OpenContent is the inverse of [DB.Content]. After [store.ErrUnreadable] the rest of the row is still good.
func (d *DB) OpenContent(of seal.Row, stored string, storedPayload []byte) (metadata map[string]string, payload []byte, err error) {
	if !IsSealed(stored) {
		metadata, err = DecodeMetadata([]byte(stored))
		return metadata, storedPayload, err
	}
	if metadata, payload, err = seal.OpenMessage(d.Keys, of, storedPayload); metadata == nil && err == nil {
		metadata = make(map[string]string)
	}
	return metadata, payload, err
}
