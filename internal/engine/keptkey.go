package engine

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
)

// Some subscribers put facts, such as a record's timestamp, into the context of a message, and a key may be made of them. A deferred or
// redriven message has another context. So such a key is stored with the message.

// BareReader is a [Reader] whose keys may depend on more than the message.
type BareReader interface {
	// BareKey reads the key from the envelope alone. It returns [errors.ErrUnsupported] if the entrance keeps no keys.
	BareKey() (dedup.Key, error)
}

// storedKey is the value of [headers.KeptKey], as JSON in base64.
//
// Invariant: it is stored, so members are only added.
type storedKey struct {
	// Maker is from [Core.keyMaker].
	Maker string   `json:"maker"`
	Key   plainKey `json:"key"`
}

// plainKey lacks the methods of a key, which would encode only a digest.
type plainKey dedup.Key

// keyMaker stands for the consumer and the way in which it makes keys. After a change of that way, duplicates get new keys, and so
// must a stored message.
func (c *Core) keyMaker() string {
	return headers.Digest(dedup.JoinParts(c.config.Name, c.config.KeyText))
}

// withKey returns the metadata with which a delivery's message is stored.
func (c *Core) withKey(d *delivery, metadata map[string]string) map[string]string {
	reader, is := d.message.Reader.(BareReader)
	if !is || d.id.Key.ID == "" || c.isStandIn(d, d.claim.ID) {
		return metadata
	}
	var bare Identity
	err := withoutPanic(func() error { return bare.SetKey(reader.BareKey()) })
	if errors.Is(err, errors.ErrUnsupported) || err == nil && bare.Key == d.id.Key {
		return metadata
	}
	encoded, _ := json.Marshal(storedKey{c.keyMaker(), plainKey(d.id.Key)}) // a canonical key is text and a valid time
	withKey := make(map[string]string, len(metadata)+1)
	maps.Copy(withKey, metadata)
	withKey[headers.KeptKey] = base64.RawURLEncoding.EncodeToString(encoded)
	return withKey
}

// keptKey returns the key that was stored with a deferred or redriven message, or zero.
func (c *Core) keptKey(d *delivery) dedup.Key {
	text := d.message.Metadata[headers.KeptKey]
	if text == "" || d.due() == nil && !headers.IsCopy(d.message.Metadata, d.message.ID) {
		return dedup.Key{}
	}
	var stored storedKey
	encoded, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || json.Unmarshal(encoded, &stored) != nil || stored.Maker != c.keyMaker() {
		return dedup.Key{}
	}
	return dedup.Key(stored.Key)
}
