package compare

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

// Limits of an export, which is held in memory: 12 bytes and the id for each row, 32 for its amount, and 16 for each of
// its keys, references and ids. A row of Adyen takes 16 more while the export is read.
const (
	// MaxRows bounds its rows.
	MaxRows = 10_000_000
	// MaxNames bounds its keys, references and ids together.
	MaxNames = 4 * MaxRows
)

// Export is a statement whose rows can be looked up. It holds keys as digests only.
type Export struct {
	payments.Summary
	// Unsaid counts payments without a status, Nameless those with neither key nor reference.
	Unsaid, Nameless int

	rows    []row
	amounts pieces[payments.Amount]
	// objects are the ids, end to end. They and the index are in pieces, so that growing copies little.
	objects [][]byte
	index   [256][]link // by the first byte of the digest, sorted
	links   int
	states  map[string]payments.State // see stateOf
}

// pieceBytes is the size of a piece of ids.
const pieceBytes = 1 << 16

type row struct {
	object uint32 // where its id begins
	number uint32 // its position
	length uint8
	kind   payments.Kind
	state  payments.State
	marks  mark
}

type mark uint8

const (
	named  mark = 1 << iota // it has a key or a reference
	known                   // a record has that key or reference
	wanted                  // it is the effect of a call that gives money back
)

// link is an index entry. With 96 bits, one export in 10^14 has a collision among [MaxNames] digests.
type link struct {
	digest [12]byte
	row    uint32
}

// relation is the field by which a row is indexed.
type relation byte

const (
	byName    relation = iota // its key or a reference
	byObject                  // its id
	byPayment                 // the id of the payment that it refunds
)

func linkOf(by relation, text string) link {
	sum := sha256.Sum256(append(append(make([]byte, 0, 64), byte(by)), text...))
	return link{digest: [12]byte(sum[:12])}
}

func compareLinks(a, b link) int { return bytes.Compare(a.digest[:], b.digest[:]) }

// NewExport indexes the rows that read passes to add. It returns the errors of read and ctx, or an error if the rows exceed
// [MaxRows] or [MaxNames].
func NewExport(ctx context.Context, read func(add func(payments.Row) error) (payments.Summary, error)) (e *Export, err error) {
	e = &Export{states: make(map[string]payments.State)}
	var tried pieces[payments.Try]
	e.Summary, err = read(func(one payments.Row) error {
		if len(e.rows) == MaxRows || e.links > MaxNames {
			return fmt.Errorf("it has more than %d rows, or %d keys, references and ids: export a shorter time", MaxRows, MaxNames)
		}
		tried.add(len(e.rows), one.Try)
		e.amounts.add(len(e.rows), one.Amount)
		e.add(one)
		return ctx.Err()
	})
	if err != nil {
		return nil, fmt.Errorf("read export: %w", err)
	}
	for _, piece := range e.index {
		slices.SortFunc(piece, compareLinks)
	}
	e.weighFailures(tried)
	return e, nil
}

func (e *Export) add(one payments.Row) {
	if len(e.objects) == 0 || len(e.objects[len(e.objects)-1])+len(one.Object) >= pieceBytes {
		e.objects = append(e.objects, make([]byte, 0, pieceBytes))
	}
	last := len(e.objects) - 1
	added := row{
		object: uint32(last*pieceBytes + len(e.objects[last])), number: uint32(len(e.rows)), length: uint8(len(one.Object)),
		kind: one.Kind, state: one.State,
	}
	e.objects[last] = append(e.objects[last], one.Object...)
	key := payments.Name(one.Key)
	if !slices.Contains(one.References, key) {
		e.link(byName, key)
	}
	for _, reference := range one.References {
		e.link(byName, reference)
	}
	if added.linked() {
		e.link(byObject, one.Object)
	}
	e.link(byPayment, one.Payment)
	switch {
	case one.Kind == payments.Other:
	case key == "" && len(one.References) == 0:
		e.Nameless++
	default:
		if added.marks = named; one.State == payments.Unsaid {
			e.Unsaid++
		}
	}
	e.rows = append(e.rows, added)
}

// linked reports whether all rows with its id are about the same thing.
func (r row) linked() bool {
	return r.length > 0 && (r.kind == payments.Payment || r.kind == payments.Refund)
}

// link indexes the next row under text.
func (e *Export) link(by relation, text string) {
	if text != "" {
		one := linkOf(by, text)
		one.row = uint32(len(e.rows))
		e.index[one.digest[0]] = append(e.index[one.digest[0]], one)
		e.links++
	}
}

// find returns the rows indexed under text, in no particular order.
func (e *Export) find(by relation, text string) iter.Seq[*row] {
	return func(yield func(*row) bool) {
		e.numbers(by, text)(func(number int) bool { return yield(&e.rows[number]) })
	}
}

// numbers is find for the positions of the rows.
func (e *Export) numbers(by relation, text string) iter.Seq[int] {
	return func(yield func(int) bool) {
		sought := linkOf(by, text)
		piece := e.index[sought.digest[0]]
		at, _ := slices.BinarySearchFunc(piece, sought, compareLinks)
		for at < len(piece) && piece[at].digest == sought.digest && yield(int(piece[at].row)) {
			at++
		}
	}
}

func (e *Export) objectOf(r *row) string {
	return string(e.objects[r.object/pieceBytes][r.object%pieceBytes:][:r.length])
}

// ObjectsAmong returns those of the texts that are the ID of a row.
func (e *Export) ObjectsAmong(texts map[string]bool) map[string]bool {
	found := make(map[string]bool)
	for i := range e.rows {
		id := e.objectOf(&e.rows[i])
		if id != "" && texts[id] {
			found[id] = true
		}
	}
	return found
}

// forgetComparison removes the marks that an earlier comparison has left.
func (e *Export) forgetComparison() {
	for i := range e.rows {
		e.rows[i].marks &= named
	}
}

// markExplained lets the refunds with these IDs count as ours.
func (e *Export) markExplained(ids map[string]bool) {
	for id := range ids {
		for one := range e.find(byObject, id) {
			if one.kind == payments.Refund {
				one.marks |= wanted
			}
		}
	}
}

// Matched counts the rows whose key or reference matches a record compared so far, and the payments and refunds whose
// key or reference matches none.
func (e *Export) Matched() (ours, others int) {
	for _, one := range e.rows {
		switch {
		case one.marks&known != 0:
			ours++
		case one.marks&named != 0 && one.state != payments.Declined:
			others++
		}
	}
	return ours, others
}
