package dedup

import (
	"crypto/sha256"
	"encoding/binary"
)

// digestOf hashes parts in the encoding of appendPart. It runs several times per message, so it avoids allocating.
func digestOf(parts ...string) [sha256.Size]byte {
	var room [512]byte // longer ones are rare
	encoded := room[:0]
	for _, part := range parts {
		encoded = appendPart(encoded, part)
	}
	return sha256.Sum256(encoded)
}

// appendPart adds a part after its length, so that no two lists of parts are encoded alike.
func appendPart(into []byte, part string) []byte {
	return append(appendCount(into, int64(len(part))), part...)
}

func appendCount(into []byte, count int64) []byte {
	return binary.BigEndian.AppendUint64(into, uint64(count))
}
