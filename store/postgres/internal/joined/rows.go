package joined

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"reflect"
	"slices"
)

// describing is what rows of a driver can say beside their values.
type describing interface {
	driver.RowsNextResultSet
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeLength
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

var _, _ describing = (*streamed)(nil), (*buffered)(nil)

// columns describes those of a result.
type columns struct {
	names []string
	types []*sql.ColumnType
	// open has the types until they are asked for, which they rarely are.
	open *sql.Rows
	// row is the current one.
	row []driver.Value
}

func columnsOf(open *sql.Rows) columns {
	names, _ := open.Columns() // it fails only if the rows are closed, and then Next says why
	return columns{names: names, open: open}
}

// readTypes gives empty types if the rows were closed meanwhile.
func (c *columns) readTypes() {
	if c.open == nil {
		return
	}
	if c.types, _ = c.open.ColumnTypes(); len(c.types) != len(c.names) {
		c.types = slices.Repeat([]*sql.ColumnType{{}}, len(c.names))
	}
	c.open = nil
}

func (c *columns) at(index int) *sql.ColumnType {
	c.readTypes()
	return c.types[index]
}

func (c *columns) Columns() []string                       { return c.names }
func (c *columns) ColumnTypeDatabaseTypeName(i int) string { return c.at(i).DatabaseTypeName() }
func (c *columns) ColumnTypeLength(i int) (int64, bool)    { return c.at(i).Length() }
func (c *columns) ColumnTypeNullable(i int) (bool, bool)   { return c.at(i).Nullable() }

func (c *columns) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	return c.at(i).DecimalSize()
}

func (c *columns) ColumnTypeScanType(i int) reflect.Type {
	return cmp.Or(c.at(i).ScanType(), reflect.TypeFor[any]())
}

// streamed passes on the rows of the pool's driver.
type streamed struct {
	columns
	rows *sql.Rows
	into []any
	// ended means that a result has no more rows, and more that another result follows.
	ended, more bool
}

func stream(ctx context.Context, on querier, query string, args []driver.NamedValue) (*streamed, error) {
	rows, err := on.QueryContext(ctx, query, valuesOf(args)...) //nolint:rowserrcheck,sqlclosecheck // Next and Close do
	if err != nil {
		return nil, err
	}
	return &streamed{columns: columnsOf(rows), rows: rows}, nil
}

// Next gives the driver's own values. Scan copies those that are bytes, which the end of a context could overwrite.
func (s *streamed) Next(row []driver.Value) error {
	if s.ended || !s.rows.Next() {
		s.end()
		return cmp.Or(s.rows.Err(), io.EOF)
	}
	s.into = s.into[:0]
	for i := range row {
		s.into = append(s.into, (*any)(&row[i]))
	}
	return s.rows.Scan(s.into...)
}

func (s *streamed) end() {
	if !s.ended {
		s.ended, s.more = true, s.rows.NextResultSet()
	}
}

func (s *streamed) HasNextResultSet() bool { return s.more }

func (s *streamed) NextResultSet() error {
	if s.end(); !s.more {
		return cmp.Or(s.rows.Err(), io.EOF)
	}
	s.columns, s.ended, s.more = columnsOf(s.rows), false, false
	return nil
}

func (s *streamed) Close() error { return s.rows.Close() }

// buffered has the results of a statement, and no connection.
type buffered struct {
	result
	later []result
	// err follows the last row.
	err error
}

type result struct {
	columns
	rows [][]driver.Value
}

func buffer(from *streamed) *buffered {
	var all []result
	var err error
	for err == nil {
		from.readTypes()
		one := result{columns: from.columns}
		for err == nil {
			row := make([]driver.Value, len(one.names))
			if err = from.Next(row); err == nil {
				one.rows = append(one.rows, row)
			}
		}
		if all = append(all, one); err == io.EOF { //nolint:errorlint // a lost connection may wrap it
			err = from.NextResultSet()
		}
	}
	if closing := from.Close(); err == io.EOF { //nolint:errorlint // as above
		err = closing
	}
	return &buffered{result: all[0], later: all[1:], err: err}
}

func (b *buffered) Next(row []driver.Value) error {
	switch {
	case len(b.rows) > 0:
		copy(row, b.rows[0])
		b.rows[0], b.rows = nil, b.rows[1:]
		return nil
	case len(b.later) > 0:
		return io.EOF
	}
	return cmp.Or(b.err, io.EOF)
}

func (b *buffered) HasNextResultSet() bool { return len(b.later) > 0 }

func (b *buffered) NextResultSet() error {
	if len(b.later) == 0 {
		return cmp.Or(b.err, io.EOF)
	}
	b.result, b.later = b.later[0], b.later[1:]
	return nil
}

// Close reports an error that follows unread rows, as that of an INSERT … RETURNING may.
func (b *buffered) Close() error { return b.err }
