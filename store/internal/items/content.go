package items

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
)

// body is the headers and the payload of a message.
type body struct {
	Headers map[string]string
	Payload []byte
	// Sealed means that Payload holds both, encrypted.
	Sealed bool
}

func (b *body) fields(c *codec) {
	named(c, &b.Headers, textField)
	c.blob(&b.Payload)
	c.flags(&b.Sealed)
}

// bodyOf encrypts if new content is encrypted, or if this was before.
func (s *Store) bodyOf(row seal.Row, headers map[string]string, payload []byte, wasSealed bool) (body, error) {
	if !wasSealed && !seal.Encrypts(s.keys) {
		return body{Headers: headers, Payload: payload}, nil
	}
	ciphertext, err := seal.Message(s.keys, row, headers, payload)
	if err != nil {
		return body{}, fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	return body{Payload: ciphertext, Sealed: true}, nil
}

// reveal is the inverse of bodyOf. Its error wraps store.ErrUnreadable.
func (s *Store) reveal(row seal.Row, b body) (headers map[string]string, payload []byte, unreadable error) {
	if b.Sealed {
		return seal.OpenMessage(s.keys, row, b.Payload)
	}
	return b.Headers, b.Payload, nil
}

// inlineBytes is the size up to which content stays in the item of its owner, which lists read.
const inlineBytes = 1024

// partsAtOnce is how many parts go into the write of their owner.
const partsAtOnce = 4

// content is a value of any size: here, or in parts that have items of their own.
type content struct {
	Inline []byte
	// ID names the parts, which are in the group of their owner.
	ID    [16]byte
	Parts int
}

func (v *content) fields(c *codec) {
	c.blob(&v.Inline)
	c.id(&v.ID)
	number(c, &v.Parts)
}

func (v content) keys(group int) []Key {
	keys := make([]Key, v.Parts)
	for i := range keys {
		keys[i] = Key{Group: group, Name: fmt.Sprint("b", hexOf(v.ID), i)}
	}
	return keys
}

func randomID() (id [16]byte) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}

// split stores a value with its owner. What would not fit into one write is written ahead; see looseDoc.
func (e *edit) split(ctx context.Context, group int, fields func(*codec)) (content, error) {
	value := encode(fields)
	if len(value) <= inlineBytes {
		return content{Inline: value}, nil
	}
	parts := slices.Collect(slices.Chunk(value, e.config.ItemBytes))
	v := content{ID: randomID(), Parts: len(parts)}
	if len(parts) > partsAtOnce {
		if err := e.announce(ctx, group, v); err != nil {
			return v, err
		}
	}
	for i, key := range v.keys(group) {
		part := Setting(Item{Key: key, Revision: 1, Value: parts[i]})
		if len(parts) <= partsAtOnce {
			e.write.Changes = append(e.write.Changes, part)
			continue
		}
		if err := e.table.Write(ctx, Write{Changes: []Change{part}}); err != nil {
			return v, err
		}
	}
	return v, nil
}

// join is the inverse of split. It reports false if the owner is gone.
func (s *Store) join(ctx context.Context, group int, v content, fields func(*codec)) (has bool, err error) {
	value := v.Inline
	for some := range slices.Chunk(v.keys(group), partsAtOnce) {
		parts, err := s.table.Get(ctx, some...)
		if err != nil || slices.ContainsFunc(parts, func(part Item) bool { return part.Revision == 0 }) {
			return false, err
		}
		for _, part := range parts {
			value = append(value, part.Value...)
		}
	}
	return true, decode(value, fields)
}

// discard deletes the parts with their owner, or after it if they are many.
func (e *edit) discard(group int, v content) {
	if v.Parts > partsAtOnce {
		d := &looseDoc{Group: group, Content: v, At: e.at}
		e.put(d)
		e.then = append(e.then, func(ctx context.Context) { e.tidy(ctx, d) })
		return
	}
	for _, key := range v.keys(group) {
		e.unset(key)
	}
}
