package dedup

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
)

// digestOf hashes parts in the encoding of writePart. It runs several times per message, so it avoids allocating.
func digestOf(parts ...string) [sha256.Size]byte {
	var room [512]byte // longer ones are rare
	encoded := room[:0]
	for _, part := range parts {
		encoded = appendPart(encoded, part)
	}
	return sha256.Sum256(encoded)
}

// writePart adds parts to a digest, each after its length, so that no two lists of parts
// are digested alike.
func writePart(sum hash.Hash, parts ...string) {
	for _, part := range parts {
		sum.Write(appendPart(nil, part))
	}
}

func appendPart(into []byte, part string) []byte {
	return append(appendCount(into, len(part)), part...)
}

func appendCount(into []byte, count int) []byte {
	return binary.BigEndian.AppendUint64(into, uint64(count))
}
