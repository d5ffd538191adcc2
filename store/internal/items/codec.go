package items

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// The layout is the first byte of each value.
const (
	// plainLayout is followed by the fields.
	plainLayout = 1
	// pastLayout is for an item that has replaced another. Before the fields come a byte with a count, and that many earlier
	// revisions of the item, the latest first. Redis's script reads them too.
	pastLayout = 2
)

const (
	// revisionBytes is the size of an earlier revision, which is big-endian.
	revisionBytes = 8
	// longestPast is how many an item keeps: so many writes may come between a write and its repetition.
	longestPast = 16
)

// codec writes or reads the fields of a value, so that one function lists them for both. Texts keep their bytes.
//
// Invariant: values are stored, so a change to their fields needs a new layout, and a reader for the old one.
type codec struct {
	bytes           []byte
	reading, broken bool
}

func encode(fields func(*codec), past ...int64) []byte {
	c := codec{bytes: append(make([]byte, 0, 256), plainLayout)}
	if past = cut(past, longestPast); len(past) > 0 {
		c.bytes = append(c.bytes[:0], pastLayout, byte(len(past)))
	}
	for _, revision := range past {
		c.bytes = binary.BigEndian.AppendUint64(c.bytes, uint64(revision))
	}
	fields(&c)
	return c.bytes
}

// splitValue returns nothing for a value in an unknown layout.
func splitValue(value []byte) (past, fields []byte) {
	switch {
	case len(value) > 0 && value[0] == plainLayout:
		return nil, value[1:]
	case len(value) > 1 && value[0] == pastLayout:
		if end := 2 + revisionBytes*int(value[1]); end <= len(value) {
			return value[2:end], value[end:]
		}
	}
	return nil, nil
}

// revisions returns that of an item, and the earlier ones that it keeps.
func (i Item) revisions() []int64 {
	past, _ := splitValue(i.Value)
	all := append(make([]int64, 0, 1+len(past)/revisionBytes), i.Revision)
	for one := range slices.Chunk(past, revisionBytes) {
		all = append(all, int64(binary.BigEndian.Uint64(one)))
	}
	return all
}

var errDamaged = errors.New("an item is damaged, or not one of oncebox")

func decode(value []byte, fields func(*codec)) error {
	c := codec{reading: true}
	if _, c.bytes = splitValue(value); c.bytes == nil {
		return fmt.Errorf("%w: an item is in no layout up to %d: a later release may have written it, so upgrade", store.ErrUnavailable, pastLayout)
	}
	if fields(&c); c.broken || len(c.bytes) > 0 {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, errDamaged)
	}
	return nil
}

func number[T ~int | ~int64](c *codec, value *T) {
	if !c.reading {
		c.bytes = binary.AppendVarint(c.bytes, int64(*value))
		return
	}
	read, size := binary.Varint(c.bytes)
	*value, c.bytes, c.broken = T(read), c.bytes[max(size, 0):], c.broken || size <= 0
}

// length returns how many parts follow, each of at least a byte; -1 for nil.
func (c *codec) length(count int, isNil bool) int {
	if isNil {
		count = -1
	}
	if number(c, &count); c.reading && (c.broken || count < -1 || count > len(c.bytes)) {
		c.broken = true
		return -1
	}
	return count
}

// fixed is for an array.
func (c *codec) fixed(value []byte) {
	if !c.reading {
		c.bytes = append(c.bytes, value...)
		return
	}
	size := copy(value, c.bytes)
	c.bytes, c.broken = c.bytes[size:], c.broken || size < len(value)
}

// id takes one byte for a zero ID.
func (c *codec) id(value *[16]byte) {
	if c.has(*value != [16]byte{}) {
		c.fixed(value[:])
	}
}

func (c *codec) claim(value *dedup.ClaimID) { c.id((*[16]byte)(value)) }

func (c *codec) blob(value *[]byte) {
	switch size := c.length(len(*value), *value == nil); {
	case !c.reading:
		c.bytes = append(c.bytes, *value...)
	case size >= 0:
		*value, c.bytes = bytes.Clone(c.bytes[:size]), c.bytes[size:]
	}
}

func text[T ~string](c *codec, value *T) {
	switch size := c.length(len(*value), false); {
	case !c.reading:
		c.bytes = append(c.bytes, *value...)
	case size >= 0:
		*value, c.bytes = T(c.bytes[:size]), c.bytes[size:]
	}
}

func (c *codec) texts(values ...*string) {
	for _, value := range values {
		text(c, value)
	}
}

// has writes a condition, or reads it in place of the given one.
func (c *codec) has(is bool) bool {
	var bit int
	if is {
		bit = 1
	}
	number(c, &bit)
	return bit == 1
}

func (c *codec) flags(values ...*bool) {
	for _, value := range values {
		if is := c.has(*value); c.reading {
			*value = is
		}
	}
}

// times are kept to the microsecond.
func (c *codec) times(values ...*time.Time) {
	for _, value := range values {
		var micros int64
		if !value.IsZero() {
			micros = cmp.Or(value.UnixMicro(), 1)
		}
		if number(c, &micros); c.reading && micros != 0 {
			*value = time.UnixMicro(micros).UTC()
		}
	}
}

func (c *codec) consumer(value *store.Consumer) {
	text(c, &value.Name)
	number(c, &value.Retention)
	c.flags(&value.Shadow)
}

func (c *codec) fingerprint(value *dedup.Fingerprint) {
	stored := value.Bytes()
	if c.blob(&stored); c.reading {
		var err error
		*value, err = dedup.FingerprintFrom(stored)
		c.broken = c.broken || err != nil
	}
}

func optional[T any](c *codec, value **T, fields func(*T, *codec)) {
	if !c.has(*value != nil) {
		return
	}
	if c.reading {
		*value = new(T)
	}
	fields(*value, c)
}

func each[S ~[]T, T any](c *codec, values *S, fields func(*T, *codec)) {
	if count := c.length(len(*values), *values == nil); c.reading && count >= 0 {
		*values = make(S, count)
	}
	for i := range *values {
		fields(&(*values)[i], c)
	}
}

func named[T any](c *codec, values *map[string]T, fields func(*T, *codec)) {
	count := c.length(len(*values), *values == nil)
	if count < 0 {
		return
	}
	names := slices.Sorted(maps.Keys(*values))
	if c.reading {
		*values, names = make(map[string]T, count), make([]string, count)
	}
	for _, name := range names {
		value := (*values)[name]
		text(c, &name)
		if fields(&value, c); c.reading {
			(*values)[name] = value
		}
	}
}

func textField(value *string, c *codec) { text(c, value) }
