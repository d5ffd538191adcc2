package mongodb

import (
	"bytes"
	"context"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// partBytes is the size from which an incoming message is stored in parts. A broker may deliver more than a document holds.
const partBytes = 8 << 20

// longText is the size above which the ID or topic of an incoming message is kept with its content.
const longText = 1 << 20

// brief returns what the document of an incoming message has of its ID or topic, and the whole if that is not all.
func brief(whole string) (start, long text) {
	if len(whole) <= longText {
		return text(whole), ""
	}
	return text(rules.Cut(whole)), text(whole)
}

// content is the headers and the payload of a message.
type content struct {
	Headers pairs  `bson:"headers,omitempty"`
	Payload []byte `bson:"payload,omitempty"`
	// Sealed means that Payload holds both, encrypted.
	Sealed bool `bson:"sealed,omitempty"`
	// Size is that of the payload in clear.
	Size int `bson:"size,omitempty"`
	// MessageID and Topic are set if the owner has only their start; see brief. They are never encrypted.
	MessageID text `bson:"message_id,omitempty"`
	Topic     text `bson:"topic,omitempty"`
	// InParts means that all this is in the collection of parts.
	InParts bool `bson:"in_parts,omitempty"`
}

// withoutContent is the projection for lists.
var withoutContent = without("content.headers", "content.payload", "content.message_id", "content.topic")

// contentOf copies a message. It encrypts if new content is encrypted, or if this was before.
func (s *Store) contentOf(row seal.Row, headers map[string]string, payload []byte, wasSealed bool) (content, error) {
	if !wasSealed && !seal.Encrypts(s.keys) {
		return content{Headers: pairsOf(headers), Payload: bytes.Clone(payload), Size: len(payload)}, nil
	}
	ciphertext, err := seal.Message(s.keys, row, headers, payload)
	return content{Payload: ciphertext, Sealed: true, Size: len(payload)}, err
}

// reveal is the inverse of contentOf. Its error wraps store.ErrUnreadable.
func (s *Store) reveal(row seal.Row, stored content) (headers map[string]string, payload []byte, unreadable error) {
	if stored.Sealed {
		return seal.OpenMessage(s.keys, row, stored.Payload)
	}
	return stored.Headers.asMap(), stored.Payload, nil
}

type partDoc struct {
	Owner id     `bson:"owner"`
	N     int    `bson:"n"`
	Bytes []byte `bson:"bytes"`
}

// split returns what goes into the document of a dead letter or deferred message. It runs in that document's transaction.
func (s *Store) split(ctx context.Context, owner id, whole content) (content, error) {
	encoded, err := bson.Marshal(whole)
	if err != nil || len(encoded) <= partBytes {
		return whole, err
	}
	var parts []partDoc
	for chunk := range slices.Chunk(encoded, partBytes) {
		parts = append(parts, partDoc{owner, len(parts), chunk})
	}
	head := content{Sealed: whole.Sealed, Size: whole.Size, InParts: true}
	if whole.Sealed { // its first bytes name its key, which a rotation looks for
		head.Payload = whole.Payload[:16]
	}
	return head, only(s.c.parts.InsertMany(ctx, parts))
}

// join is the inverse of split.
func (s *Store) join(ctx context.Context, owner id, stored content) (whole content, err error) {
	if !stored.InParts {
		return stored, nil
	}
	var encoded []byte
	err = findEach(ctx, s.c.parts, m{"owner": owner}, sorted("n"), func(part partDoc) bool {
		encoded = append(encoded, part.Bytes...)
		return true
	})
	if err == nil {
		err = bson.Unmarshal(encoded, &whole)
	}
	return whole, err
}

// deleteParts runs in the transaction that deletes their owner.
func (s *Store) deleteParts(ctx context.Context, owner id, stored content) error {
	if !stored.InParts {
		return nil
	}
	return only(s.c.parts.DeleteMany(ctx, m{"owner": owner}))
}
