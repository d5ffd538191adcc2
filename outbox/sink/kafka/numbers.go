package kafka

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// numbers holds a bucket's published messages that the store may not have recorded as published. They
// are identified by number and a digest of their ID, since numbers are reused after a database restore.
type numbers map[int64]sent

type sent struct {
	digest uint32
	// inherited means that a former owner has published it.
	inherited bool
	// told means that the message was confirmed to the relay, in round.
	told  bool
	round int64
}

func digestOf(id string) uint32 { return fnv32a([]byte(id)) }

// has reports whether the message is published, and if so marks it as confirmed in round.
func (n numbers) has(one store.Outgoing, round int64) bool {
	known, is := n[one.Number]
	if !is || known.digest != digestOf(one.ID) {
		return false
	}
	known.told, known.round = true, round
	n[one.Number] = known
	return true
}

// forget drops the messages that the store has saved: those confirmed in another round, and a former
// owner's once pages are no longer inherited.
func (n numbers) forget(round int64, inherited bool) {
	maps.DeleteFunc(n, func(_ int64, one sent) bool {
		if one.told {
			return one.round != round
		}
		return one.inherited && !inherited
	})
}

// with returns a copy of n with the messages added.
func (n numbers) with(messages []store.Outgoing, told bool, round int64) numbers {
	both := make(numbers, len(n)+len(messages))
	maps.Copy(both, n)
	for _, one := range messages {
		both[one.Number] = sent{digest: digestOf(one.ID), told: told, round: round}
	}
	return both
}

// version begins each record of numbers.
const version = 1

var errRecord = errors.New("record of numbers can't be read: another version of oncebox has written it, or something else")

// encode is the version, the epoch of the bucket's owner, the number of its transaction, and
// then each number, as the difference to the one before, with its digest.
func (n numbers) encode(epoch, transaction int64) []byte {
	const each = 8 // bytes, mostly
	encoded := append(make([]byte, 0, each*(len(n)+3)), version)
	encoded = binary.AppendVarint(binary.AppendVarint(encoded, epoch), transaction)
	sorted := slices.AppendSeq(make([]int64, 0, len(n)), maps.Keys(n))
	slices.Sort(sorted)
	before := int64(0)
	for _, number := range sorted {
		encoded = binary.AppendVarint(encoded, number-before)
		encoded = binary.BigEndian.AppendUint32(encoded, n[number].digest)
		before = number
	}
	return encoded
}

// decode returns the numbers as inherited.
func decode(encoded []byte) (n numbers, epoch, transaction int64, err error) {
	if len(encoded) == 0 || encoded[0] != version {
		return nil, 0, 0, errRecord
	}
	rest := encoded[1:]
	next := func() (value int64) {
		value, length := binary.Varint(rest)
		if length <= 0 {
			err = errRecord
			return 0
		}
		rest = rest[length:]
		return value
	}
	epoch, transaction = next(), next()
	n = make(numbers)
	for number := int64(0); err == nil && len(rest) > 0; {
		number += next()
		if len(rest) < 4 {
			return nil, 0, 0, cmp.Or(err, errRecord)
		}
		n[number] = sent{digest: binary.BigEndian.Uint32(rest), inherited: true}
		rest = rest[4:]
	}
	return n, epoch, transaction, err
}
