package joined

import (
	"database/sql"
	"database/sql/driver"
	"reflect"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgtype"
)

// A driver sees the destinations of Scan, and pgx fills slices, maps and structs. These rows have only the values
// that it gives for an any, so they decode such a value's text as pgx would.

var _, _ driver.RowsColumnScanner = (*streamed)(nil), (*buffered)(nil)

func (s *streamed) NextRow() error { return s.Next(s.nextRow()) }
func (b *buffered) NextRow() error { return b.Next(b.nextRow()) }

func (c *columns) nextRow() []driver.Value {
	if len(c.row) != len(c.names) {
		c.row = make([]driver.Value, len(c.names))
	}
	return c.row
}

// typeMaps has maps with pgx's own types. One is not safe for concurrent use.
var typeMaps = sync.Pool{New: func() any { return pgtype.NewMap() }}

func (c *columns) ScanColumn(scan driver.ScanContext, i int, dest any) error {
	err := sql.ConvertAssign(scan, dest, c.row[i])
	if err == nil || !isCompound(dest) {
		return err
	}
	var text []byte
	switch value := c.row[i].(type) {
	case string:
		text = append([]byte{}, value...)
	case []byte:
		text = value
	case nil:
	default:
		return err
	}
	types, _ := typeMaps.Get().(*pgtype.Map)
	defer typeMaps.Put(types)
	var oid uint32 // without one, pgx goes by the destination
	if known, is := types.TypeForName(strings.ToLower(c.ColumnTypeDatabaseTypeName(i))); is {
		oid = known.OID
	}
	return types.Scan(oid, pgtype.TextFormatCode, text, dest)
}

// isCompound reports whether dest points to a slice, an array, a map or a struct that does not scan by itself.
func isCompound(dest any) bool {
	to := reflect.TypeOf(dest)
	for ; to != nil && to.Kind() == reflect.Pointer; to = to.Elem() {
		if to.Implements(reflect.TypeFor[sql.Scanner]()) {
			return false
		}
	}
	if to == reflect.TypeOf(dest) || reflect.ValueOf(dest).IsNil() {
		return false
	}
	return to.Kind() == reflect.Slice || to.Kind() == reflect.Array || to.Kind() == reflect.Map || to.Kind() == reflect.Struct
}
