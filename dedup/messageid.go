package dedup

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
)

// messageDomain keeps the ids of messages apart from everything else that is digested here.
const messageDomain = "oncebox message 1"

// NewMessageID returns the id of the n-th message, from 0, sent under a claim. It is a version 8 UUID, and the same
// on every run of the intent.
func NewMessageID(claim ClaimID, n int) string {
	return messageID(digestOf(messageDomain, string(claim[:]), string(binary.BigEndian.AppendUint64(nil, uint64(n)))))
}

// CopyMessageID returns the id for a copy of a message on a second topic, since streams drop a repeated id. It is a
// version 8 UUID.
func CopyMessageID(id, topic string) string {
	return messageID(digestOf(messageDomain, "copy", id, topic))
}

// RandomMessageID returns a version 4 UUID, for a message sent without a claim.
func RandomMessageID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	return formatUUID(id, 4)
}

func messageID(digest [sha256.Size]byte) string { return formatUUID([16]byte(digest[:16]), 8) }

// formatUUID sets version and variant as RFC 9562 has them.
func formatUUID(id [16]byte, version byte) string {
	id[6] = id[6]&0x0f | version<<4
	id[8] = id[8]&0x3f | 0x80
	return ClaimID(id).String()
}
