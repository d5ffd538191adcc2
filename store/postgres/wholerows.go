package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// wholeRows are a result of pgx in memory, so that the connection is free for the next statement.
type wholeRows struct {
	failedRows // its error is that which the reader has met
	of         *managedTx
	types      *pgtype.Map
	fields     []pgconn.FieldDescription
	row        [][]byte
	rest       [][][]byte
	tag        pgconn.CommandTag
	last       error // follows the last row
}

func readRows(of *managedTx, from pgx.Rows) *wholeRows {
	r := &wholeRows{of: of, types: from.TypeMap(), fields: slices.Clone(from.FieldDescriptions())}
	for from.Next() {
		row := slices.Clone(from.RawValues())
		for i := range row {
			row[i] = bytes.Clone(row[i])
		}
		r.rest = append(r.rest, row)
	}
	from.Close()
	r.tag, r.last = from.CommandTag(), from.Err()
	return r
}

func (r *wholeRows) CommandTag() pgconn.CommandTag                { return r.tag }
func (r *wholeRows) FieldDescriptions() []pgconn.FieldDescription { return r.fields }
func (r *wholeRows) RawValues() [][]byte                          { return r.row }
func (r *wholeRows) TypeMap() *pgtype.Map                         { return r.types }
func (r *wholeRows) Close()                                       { r.row, r.rest, r.err = nil, nil, cmp.Or(r.err, r.last) }

func (r *wholeRows) Next() bool {
	if len(r.rest) == 0 {
		r.Close()
		return false
	}
	r.row, r.rest = r.rest[0], r.rest[1:]
	return true
}

// Scan closes the rows after an error, as pgx does.
func (r *wholeRows) Scan(into ...any) error {
	err := r.scan(into)
	if err != nil {
		r.err = cmp.Or(r.err, err)
		r.Close()
	}
	return err
}

func (r *wholeRows) scan(into []any) error {
	if len(into) == 1 {
		if whole, is := into[0].(pgx.RowScanner); is {
			return whole.ScanRow(r)
		}
	}
	r.of.types.Lock()
	defer r.of.types.Unlock()
	if r.of.closed {
		return r.of.reason
	}
	return pgx.ScanRow(r.types, r.fields, r.row, into...)
}

func (r *wholeRows) Values() ([]any, error) {
	values, into := make([]any, len(r.fields)), make([]any, len(r.fields))
	for i := range values {
		into[i] = &values[i]
	}
	return values, r.Scan(into...)
}

// wholeBatch is wholeRows for a batch.
type wholeBatch struct {
	queued  []*pgx.QueuedQuery // those whose results have not been asked for
	results []*wholeRows
	last    error // follows the last result
	err     error // that the reader has met
}

// readBatch keeps the callbacks of the batch for Close, where they may use the handle.
func readBatch(ctx context.Context, on *managedTx, batch *pgx.Batch) *wholeBatch {
	var bare pgx.Batch
	for _, one := range batch.QueuedQueries {
		bare.Queue(one.SQL, one.Arguments...)
	}
	b, from := &wholeBatch{queued: batch.QueuedQueries}, on.SendBatch(ctx, &bare)
	for len(b.results) < bare.Len() && b.last == nil {
		var rows pgx.Rows
		if rows, b.last = from.Query(); b.last == nil { //nolint:sqlclosecheck // readRows does
			one := readRows(on.root(), rows)
			b.results, b.last = append(b.results, one), one.last
		}
	}
	b.last = cmp.Or(b.last, from.Close())
	return b
}

func (b *wholeBatch) Query() (pgx.Rows, error) {
	if b.queued = b.queued[min(1, len(b.queued)):]; len(b.results) == 0 {
		b.err = cmp.Or(b.err, b.last)
		err := cmp.Or(b.err, errors.New("no more results in batch"))
		return failedRows{err}, err
	}
	next := b.results[0]
	b.results = b.results[1:]
	return next, nil
}

func (b *wholeBatch) Exec() (pgconn.CommandTag, error) {
	rows, _ := b.Query()
	rows.Close() //nolint:sqlclosecheck // it brings their error
	return rows.CommandTag(), rows.Err()
}

func (b *wholeBatch) QueryRow() pgx.Row {
	rows, _ := b.Query() //nolint:sqlclosecheck // Scan closes them, and returns their error
	return oneRow{rows: rows}
}

func (b *wholeBatch) Close() error {
	for b.err == nil && len(b.queued) > 0 {
		if answer := b.queued[0].Fn; answer != nil {
			b.err = answer(b)
		} else {
			_, b.err = b.Exec()
		}
	}
	b.results, b.err = nil, cmp.Or(b.err, b.last)
	return b.err
}

func (*wholeBatch) Tx() pgx.Tx { return nil }
