package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// eraser erases a row of a place, and reports whether it has.
type eraser func(ctx context.Context, s *Store, p place, order store.ErasureOrder) (bool, error)

// Erase erases a row, or drops an undelivered message; see [store.Erasing].
func (s *Store) Erase(ctx context.Context, order store.ErasureOrder) (erased bool, err error) {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil {
		return false, fmt.Errorf("erase: %w", err)
	}
	p, _, err := s.placeNamed(ctx, order.Place)
	if err != nil {
		return false, db.Unavailable("erase", err)
	}
	if p.erase == nil || len(order.Key) != len(strings.Fields(p.key)) {
		return false, errors.New("erase: Place, Key: name nothing that can be erased")
	}
	erased, err = p.erase(ctx, s, p, order)
	if errors.Is(err, store.ErrNoLetter) || errors.Is(err, store.ErrNotParked) {
		return false, nil
	}
	return erased, db.Unavailable("erase "+p.kind, err)
}

// change runs a statement that ends with RETURNING.
func (s *Store) change(ctx context.Context, sql string, args []any) (changed bool, err error) {
	err = s.db.Pipeline(ctx, db.Unhurried, db.Call{SQL: sql, Args: args, Each: db.NoteRow(&changed)})
	return changed && err == nil, err
}

// update changes a row, unless it has to stay by now. The parameters in set follow those of the key.
func (s *Store) update(ctx context.Context, p place, key []string, set string, args ...any) (bool, error) {
	sql := "UPDATE " + p.from + " AS one SET " + s.db.In(set) + " WHERE " + p.compared("=") + " AND " + cmp.Or(p.stays, "NULL") + " IS NULL RETURNING 1"
	return s.change(ctx, sql, arguments(key, args...))
}

func deleting(ctx context.Context, s *Store, p place, order store.ErasureOrder) (bool, error) {
	return s.change(ctx, "DELETE FROM "+p.from+" AS one WHERE "+p.compared("=")+" RETURNING 1", arguments(order.Key))
}

const (
	readLetter = `SELECT claim_id, consumer, class FROM oncebox.dead_letter` + db.ByIndex + ` WHERE id = ANY (ARRAY[$1::uuid]) ORDER BY id LIMIT 1`
	markErased = `
INSERT INTO oncebox.claim_audit (at, letter, consumer, verb, who, why)
VALUES (oncebox.clock(), $1, $2, 'drop', $3, $4)`
)

// dropLetter leaves the mark first, so that no copy is stored in between.
func dropLetter(ctx context.Context, s *Store, _ place, order store.ErasureOrder) (bool, error) {
	letter := idOf(order.Key)
	err := s.db.Transaction(ctx, func(on db.Session) error {
		var claim pgtype.UUID
		var consumer int16
		var class string
		if err := on.Row(ctx, s.db.In(readLetter), []any{db.UUIDOf(letter)}, &claim, &consumer, &class); err != nil {
			return err
		}
		mark := parked.ErasedMark(letter, claim.Bytes, dedup.Class(class))
		_, err := on.Exec(ctx, s.db.In(markErased), []any{db.UUIDOf(mark), consumer, order.Who, order.Why})
		return err
	})
	if errors.Is(err, db.ErrNoRows) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	err = s.drops.Letter(ctx, store.LetterOrder{Letter: letter, Who: order.Who, Why: order.Why})
	return err == nil, err
}

func dropParked(ctx context.Context, s *Store, _ place, order store.ErasureOrder) (bool, error) {
	number, err := strconv.ParseInt(order.Key[0], 10, 64)
	if err == nil {
		err = s.drops.Parked(ctx, store.Order{Number: number, Who: order.Who, Why: order.Why})
	}
	return err == nil, err
}

func dropDeferred(ctx context.Context, s *Store, _ place, order store.ErasureOrder) (bool, error) {
	return s.drops.Deferred(ctx, idOf(order.Key), order.Who, order.Why)
}

// eraseFields replaces the texts in which the person is.
func eraseFields(ctx context.Context, s *Store, p place, order store.ErasureOrder) (bool, error) {
	var set []string
	for name := range strings.FieldsSeq(p.fields) {
		if _, found := order.Fields[name]; found {
			set = append(set, name+" = 'erased'")
		}
	}
	if len(set) == 0 {
		return false, nil
	}
	return s.update(ctx, p, order.Key, strings.Join(set, ", "))
}

const (
	emptySaga = `data = 'null', scope = 'erased', saga_key = 'erased', last_error = ''`
	// emptyLog keeps an operator's entry in the trail.
	emptyLog = `reason = '', why = CASE WHEN why = '' THEN '' ELSE 'erased' END, who = CASE WHEN $3 THEN 'erased' ELSE who END`
)

func eraseSaga(ctx context.Context, s *Store, p place, order store.ErasureOrder) (bool, error) {
	return s.update(ctx, p, order.Key, emptySaga)
}

func eraseLog(ctx context.Context, s *Store, p place, order store.ErasureOrder) (bool, error) {
	_, who := order.Fields["who"]
	return s.update(ctx, p, order.Key, emptyLog, who)
}

const (
	readRecord = `SELECT scope, idempotency_key, last_error FROM oncebox.idempotency_store WHERE claim_id = $1::text::uuid`

	// emptyRecord leaves claim ID, fingerprint, status and code, by which a duplicate is answered.
	emptyRecord = `
scope = $2, idempotency_key = $3, last_error = CASE WHEN last_error IN ('', $4) THEN last_error ELSE 'erased' END,
response_omitted = CASE WHEN response_header IS NULL AND response_body IS NULL THEN response_omitted ELSE 'policy' END,
response_header = NULL, response_body = NULL, response_digest = NULL, response_sealed = false`
)

// eraseRecord withholds key and scope, if the person is in one of them.
func eraseRecord(ctx context.Context, s *Store, p place, order store.ErasureOrder) (bool, error) {
	var key dedup.Key
	var state string
	err := s.db.Query(ctx, func(on db.Session) error {
		return on.Row(ctx, s.db.In(readRecord), arguments(order.Key), &key.Scope, &key.ID, &state)
	})
	if errors.Is(err, db.ErrNoRows) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	if !rules.IsState(state) {
		state = ""
	}
	_, inScope := order.Fields["scope"]
	_, inKey := order.Fields["idempotency_key"]
	if inScope || inKey {
		key = rules.ErasedKey(key)
	}
	return s.update(ctx, p, order.Key, emptyRecord, key.Scope, key.ID, state)
}

// renameCall keeps two calls apart that differed only in what is erased.
const renameCall = `
step = $6, operation = $7 || CASE WHEN EXISTS (
  SELECT FROM oncebox.provider_key WHERE (claim_id, generation, provider, step, operation) = (one.claim_id, one.generation, one.provider, $6, $7)
) THEN ' ' || left(gen_random_uuid()::text, 8) ELSE '' END`

func eraseCall(ctx context.Context, s *Store, p place, order store.ErasureOrder) (bool, error) {
	step, operation := order.Key[3], order.Key[4]
	return s.update(ctx, p, order.Key, renameCall, cmp.Or(order.Fields["step"], step), cmp.Or(order.Fields["operation"], operation))
}
