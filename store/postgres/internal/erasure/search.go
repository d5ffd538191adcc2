package erasure

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// chunkRows keeps each snapshot short.
const chunkRows = 1000

// searchSettings make bytes that are read as text decodable.
const searchSettings = `SELECT set_config('bytea_output', 'hex', true)`

// query reads a chunk along the key, so that a row that is changed meanwhile is still met once.
func (p place) query(first bool) string {
	keys, _ := p.keyed()
	columns := []string{"(" + cmp.Or(p.id, "one.id") + ")::text", "coalesce((" + cmp.Or(p.saga, "NULL") + ")::text, '')", "coalesce(" + cmp.Or(p.stays, "NULL") + ", '')"}
	for _, key := range keys {
		columns = append(columns, key+"::text")
	}
	for field := range strings.FieldsSeq(p.fields) {
		name, kind, _ := strings.Cut(field, ":")
		columns = append(columns, "one."+name+"::"+cmp.Or(kind, "text"))
	}
	where := cmp.Or(p.only, "true")
	if !first {
		where += " AND " + p.compared(">")
	}
	return "SELECT " + strings.Join(columns, ", ") + " FROM " + p.from + " AS one WHERE " + where +
		" ORDER BY " + strings.Join(keys, ", ") + " LIMIT " + strconv.Itoa(chunkRows)
}

func (p place) scan(scan func(...any) error) (store.Content, error) {
	names := strings.Fields(p.fields)
	one := store.Content{Kind: p.kind, Key: make([]string, len(strings.Fields(p.key))), Fields: make([]store.ContentField, len(names))}
	into := []any{&one.ID, &one.Saga, (*string)(&one.Stays)}
	for i := range one.Key {
		into = append(into, &one.Key[i])
	}
	for i, name := range names {
		one.Fields[i].Name = strings.TrimSuffix(name, ":bytea")
		into = append(into, &one.Fields[i].Value)
	}
	err := scan(into...)
	return one, err
}

// Search shows the next chunk of a table; see [store.Erasing]. A stream that the role can't read is one unreadable piece.
func (s *Store) Search(ctx context.Context, name string, after []string, see func(store.Content)) (next []string, err error) {
	p, there, err := s.placeNamed(ctx, name)
	if err != nil || !there { // a stream may be dropped at any time
		return nil, db.Unavailable("search", err)
	}
	rows := 0
	read := db.Call{SQL: p.query(after == nil), Args: arguments(after), Each: func(scan func(...any) error) error {
		one, err := p.scan(scan)
		if err != nil {
			return err
		}
		if p.open != nil {
			one.Unreadable = p.open(s.db.Keys, &one)
		}
		one.Fields = slices.DeleteFunc(one.Fields, func(field store.ContentField) bool { return len(field.Value) == 0 })
		see(one)
		if rows++; rows == chunkRows {
			next = one.Key
		}
		return nil
	}}
	err = s.db.Pipeline(ctx, db.Unhurried, db.Call{SQL: db.PageSettings, Each: db.SkipRow}, db.Call{SQL: searchSettings, Each: db.SkipRow}, read)
	if errors.Is(err, store.ErrNoRights) && p.stays == stay(store.StaysForeign) {
		see(store.Content{Kind: p.kind, ID: "all", Stays: store.StaysForeign, Unreadable: errors.New("the role lacks SELECT on the table")})
		return nil, nil
	}
	return next, db.Unavailable("search "+p.name, err)
}

// opener decrypts the fields of a row, and marks those that are special.
type opener func(keys seal.AEAD, one *store.Content) error

func field(one *store.Content, name string) *store.ContentField {
	return &one.Fields[slices.IndexFunc(one.Fields, func(field store.ContentField) bool { return field.Name == name })]
}

func text(one *store.Content, name string) string { return string(field(one, name).Value) }

// idOf reads the key of a table that has a uuid.
func idOf(key []string) [16]byte {
	var id pgtype.UUID
	_ = id.Scan(key[0]) // the server has written it
	return id.Bytes
}

func openOutgoing(keys seal.AEAD, one *store.Content) error {
	return openMessage(keys, one, "headers", seal.Outbox(text(one, "message_id"), text(one, "topic"), text(one, "ordering_key")))
}

func openLetter(keys seal.AEAD, one *store.Content) error {
	return openMessage(keys, one, "metadata", seal.Letter(idOf(one.Key)))
}

func openDeferred(keys seal.AEAD, one *store.Content) error {
	return openMessage(keys, one, "metadata", seal.Deferred(idOf(one.Key)))
}

func openMessage(keys seal.AEAD, one *store.Content, headersName string, of seal.Row) error {
	if !db.IsSealed(text(one, headersName)) {
		return nil
	}
	headers, payload, err := seal.OpenMessage(keys, of, field(one, "payload").Value)
	field(one, "payload").Value, field(one, headersName).Value = payload, nil
	for name, value := range headers {
		addHeader(one, headersName, name, value)
	}
	return err
}

func addHeader(one *store.Content, name string, texts ...string) {
	for _, part := range texts {
		one.Fields = append(one.Fields, store.ContentField{Name: name, Value: []byte(part)})
	}
}

func openSaga(keys seal.AEAD, one *store.Content) (err error) {
	data := field(one, "data")
	data.Value, err = seal.OpenData(keys, idOf(one.Key), data.Value)
	return err
}

func openRecord(keys seal.AEAD, one *store.Content) error {
	if rules.IsState(text(one, "last_error")) {
		field(one, "last_error").Value = nil
	}
	if rules.IsRun(text(one, "scope")) {
		field(one, "scope").Needed, field(one, "idempotency_key").Needed = true, true
	}
	sealed := text(one, "response_sealed") == "true"
	if field(one, "response_sealed").Value = nil; !sealed {
		return nil
	}
	header, body, err := seal.OpenAnswer(keys, idOf(one.Key), field(one, "response_body").Value)
	field(one, "response_body").Value = body
	for name, values := range header {
		addHeader(one, "response_header", append(values, name)...)
	}
	return err
}

// openCall keeps what reconcilers find a call by, and the words of its path that say what it was for.
func openCall(_ seal.AEAD, one *store.Content) error {
	field(one, "provider_key").Needed, field(one, "reference").Needed = true, true
	field(one, "step").Separator, field(one, "operation").Separator = "/", "/"
	return nil
}
