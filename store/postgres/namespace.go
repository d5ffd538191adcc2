package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// sagaNamespace is the namespace of the row called saga. It is cheaper than db.OwnNamespace.
//
// Invariant: the inner column is unqualified. If the table lacks it, it resolves to that of unmigrated.
const sagaNamespace = `
       (SELECT (SELECT namespace FROM oncebox.consumer WHERE consumer.id = saga.consumer)
        FROM (SELECT ''::text) AS unmigrated (namespace))`

const recordNamespace = `
SELECT ` + db.OwnNamespace + `
FROM oncebox.idempotency_store AS record
JOIN oncebox.consumer ON consumer.id = record.consumer
WHERE record.claim_id = $1`

// namespaceOfRecord returns the namespace of a record's consumer. It is empty if there is no such record.
func namespaceOfRecord(ctx context.Context, s *recordStore, id dedup.ClaimID) (namespace string, err error) {
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Row(ctx, s.sql.namespace, []any{db.UUIDOf(id)}, &namespace)
	})
	if errors.Is(err, db.ErrNoRows) {
		return "", nil
	}
	return namespace, err
}

// namespace returns that of the unit's consumer. A unit without a claim has none: its opener puts the namespace into
// the id from which its messages get theirs.
func (a *aside) namespace() string {
	if a.use == nil {
		return ""
	}
	return a.use.Namespace
}

// maxNamespaceBytes is also the limit of a consumer's name.
const maxNamespaceBytes = 128

func checkNamespace(name string) error {
	if len(name) > maxNamespaceBytes || !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return fmt.Errorf("Namespace: %d bytes, want up to %d of UTF-8 without NUL", len(name), maxNamespaceBytes)
	}
	return nil
}
