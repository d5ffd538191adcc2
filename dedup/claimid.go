package dedup

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// ClaimID identifies a claim everywhere: in tables, logs, errors and on the command line.
// It is computed from consumer, scope and key, and reveals none of them.
type ClaimID [16]byte

// The domains keep claims of observe mode and instances of sagas apart from real claims.
const (
	claimDomain  = "oncebox claim 1"
	shadowDomain = "oncebox shadow claim 1"
	sagaDomain   = "oncebox saga 1"
)

// NewClaimID computes the id of the consumer's claim on key. If the key has a stable time, the id begins with it, so
// that claims sort by time. Errors are [*KeyError].
func NewClaimID(consumer string, key Key) (ClaimID, error) {
	return newClaimID(claimDomain, consumer, key)
}

// NewShadowClaimID computes the id of a claim that only observes. It never equals a real
// claim's id.
func NewShadowClaimID(consumer string, key Key) (ClaimID, error) {
	return newClaimID(shadowDomain, consumer, key)
}

// NewSagaID computes the id of the instance of a saga that key starts. It never equals a claim's id.
// Errors are [*KeyError].
func NewSagaID(saga string, key Key) (ClaimID, error) {
	return newClaimID(sagaDomain, saga, key)
}

func newClaimID(domain, consumer string, key Key) (ClaimID, error) {
	if err := checkName("Consumer", consumer, MaxScopeBytes); err != nil {
		return ClaimID{}, err
	}
	key, err := key.Canonical()
	if err != nil {
		return ClaimID{}, err
	}
	digest := digestOf(domain, consumer, key.Scope, key.ID)
	if key.At.IsZero() {
		return ClaimID(digest[:16]), nil
	}
	var ms [8]byte
	binary.BigEndian.PutUint64(ms[:], uint64(key.At.UnixMilli()))
	var id ClaimID
	copy(id[:6], ms[2:])
	copy(id[6:], digest[:10])
	return id, nil
}

// generationDomain keeps the ids of later generations apart from all claims.
const generationDomain = "oncebox generation 1"

// GenerationID returns an id for one generation of a claim, from which, for example, its message ids are derived. For
// the first generation it is the claim's id.
func GenerationID(claim ClaimID, generation int) ClaimID {
	if generation <= 1 {
		return claim
	}
	digest := digestOf(generationDomain, string(claim[:]), string(binary.BigEndian.AppendUint64(nil, uint64(generation))))
	return ClaimID(digest[:16])
}

// namespaceDomain keeps the ids of namespaces apart from all claims and generations.
const namespaceDomain = "oncebox namespace 1"

// NamespacedID returns the id from which message ids are derived in a namespace, so that equal claims in two databases
// send different ones. For the empty namespace it is id itself.
func NamespacedID(id ClaimID, namespace string) ClaimID {
	if namespace == "" {
		return id
	}
	digest := digestOf(namespaceDomain, namespace, string(id[:]))
	return ClaimID(digest[:16])
}

// IsZero reports whether id is unset.
func (id ClaimID) IsZero() bool { return id == ClaimID{} }

// String formats the id as a UUID.
func (id ClaimID) String() string {
	text := hex.EncodeToString(id[:])
	return strings.Join([]string{text[:8], text[8:12], text[12:16], text[16:20], text[20:]}, "-")
}

// MarshalText returns the same text as String.
func (id ClaimID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// LockKey returns an advisory lock key for the claim. It takes a namespace because all users of a database share such
// locks. A collision only makes one claim wait for the other.
func (id ClaimID) LockKey(namespace string) int64 {
	// The id's prefix may be a time that many claims share.
	digest := digestOf("oncebox lock 1", namespace, string(id[:]))
	return int64(binary.BigEndian.Uint64(digest[:]))
}

// ParseClaimID reads the form that String writes.
func ParseClaimID(text string) (ClaimID, error) {
	if len(text) != 36 || text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-' {
		return ClaimID{}, errors.New("parse claim id: not in the form of a UUID")
	}
	bytes, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(bytes) != 16 {
		return ClaimID{}, fmt.Errorf("parse claim id: not 32 hexadecimal digits in the form of a UUID")
	}
	return ClaimID(bytes), nil
}
