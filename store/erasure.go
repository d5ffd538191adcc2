package store

import "context"

// Erasing is an optional role of a store that shows all the content it holds, and erases it piece by piece. The
// caller does the matching. No erasure lets an intent take effect again.
//
// With [Drops], a store can keep an erased dead letter from being stored again: it records a mark as if that were a dropped letter.
// The mark is the first 16 bytes of the SHA-256 of "oncebox erased 1" and an ID. That is the claim's, if the letter has one and
// its class is permanent, exhausted or indeterminate, and otherwise the letter's.
type Erasing interface {
	Expiring

	// Places names the parts of the store to search, in the order in which content moves between them. A saga comes
	// before what belongs to it, and the audit trail last.
	Places(ctx context.Context) ([]string, error)

	// Search calls see for each piece in the next chunk of a place, holding one in memory at a time. after is nil for
	// the first chunk, and then the last next; that is nil at the end. see must not use the store.
	Search(ctx context.Context, place string, after []string, see func(Content)) (next []string, err error)

	// Erase erases a piece whose Stays is empty, or drops one that is [StaysUndelivered]. It returns false if the piece
	// is gone, or has to stay by now.
	Erase(ctx context.Context, order ErasureOrder) (erased bool, err error)

	// NoteErasure records an erasure in the audit trail, with a summary of up to 255 bytes.
	NoteErasure(ctx context.Context, who, why, summary string) error
}

// VerbErase is what an erasure is recorded as.
const VerbErase = "erase"

// Content is a piece of what a store holds, such as a row.
type Content struct {
	// Kind says what it is, as in "dead letter". ID names it to operators and their commands.
	Kind, ID string
	// Key identifies it in its place. It may hold personal data.
	Key []string
	// Saga is the ID of the instance that it is, or that it belongs to; empty for none.
	Saga string
	// Fields are its parts that are not empty, decrypted. They may be in any encoding.
	Fields []ContentField
	// Unreadable is why some are missing, or nil.
	Unreadable error
	// Stays is why it can't be erased now; empty if it can.
	Stays Stay
}

// ContentField is a part of a [Content].
type ContentField struct {
	// Name is unique in its Content, except for the parts of headers.
	Name  string
	Value []byte
	// Needed means that an erasure leaves the field as it is.
	Needed bool
	// Separator is set if an erasure keeps the harmless parts of the field, as of a path; see [ErasureOrder].
	Separator string
}

// Stay is a reason why content can't be erased.
type Stay string

// The reasons.
const (
	// StaysUndelivered: it is the only copy of a message that is dead, parked, delayed or deferred.
	StaysUndelivered Stay = "undelivered"
	// StaysUnpublished: a relay has yet to publish it.
	StaysUnpublished Stay = "unpublished"
	// StaysPublished: it goes by [Expiring.Expire] only.
	StaysPublished Stay = "published"
	// StaysRunning: its intent or saga has not ended.
	StaysRunning Stay = "running"
	// StaysUnresolved: the outcome of its intent is unknown.
	StaysUnresolved Stay = "unresolved"
	// StaysRedrivable: a redrive of its dead letter would need it.
	StaysRedrivable Stay = "redrivable"
	// StaysNeeded: the store works with it, as with the name of a consumer.
	StaysNeeded Stay = "needed"
	// StaysForeign: it is in the database, but belongs to a broker.
	StaysForeign Stay = "foreign"
	// StaysSampled: the database has copied it into its statistics.
	StaysSampled Stay = "sampled"
)

// ErasureOrder is a request to erase one piece of content.
type ErasureOrder struct {
	// Place and Key identify it. Required.
	Place string
	Key   []string
	// Fields has the fields in which the person is, by name. The store may erase others with them. The value is the
	// new text of a field with a Separator.
	Fields map[string]string
	// Who and Why are recorded for a message that is dropped, each 1 to 255 bytes. Required.
	Who, Why string
}
