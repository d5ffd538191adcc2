package admin

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

const listContracts = `SELECT name, revision, terms FROM oncebox.consumer_contract ORDER BY name COLLATE "C"`

// Contracts returns the contract of every consumer; see [store.Contracts]. It needs schema version 12.
func (s *Store) Contracts(ctx context.Context) (all []store.Contract, err error) {
	err = s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.db.In(listContracts), nil, func(scan func(...any) error) error {
			var one store.Contract
			err := scan(&one.Consumer, &one.Revision, &one.Terms)
			all = append(all, one)
			return err
		})
	})
	return all, db.Unavailable("list contracts", err)
}

const insertContract = `
INSERT INTO oncebox.consumer_contract (name, revision, terms)
VALUES ($1, $2, $3)
ON CONFLICT ON CONSTRAINT consumer_contract_once DO NOTHING
RETURNING revision`

const updateContract = `
UPDATE oncebox.consumer_contract
SET revision = $2, terms = $3
WHERE name = $1 AND revision + 1 = $2
RETURNING revision`

// SaveContract stores the next revision of a contract; see [store.Contracts]. It needs schema version 12.
func (s *Store) SaveContract(ctx context.Context, contract store.Contract) error {
	if err := contract.Validate(); err != nil {
		return fmt.Errorf("save contract: %w", err)
	}
	sql, saved := updateContract, false
	if contract.Revision == 1 {
		sql = insertContract
	}
	err := s.db.Pipeline(ctx, db.Call{SQL: s.db.In(sql), Args: []any{contract.Consumer, contract.Revision, contract.Terms}, Each: db.NoteRow(&saved)})
	if err == nil && !saved {
		return fmt.Errorf("save contract: %w", store.ErrConflict)
	}
	return db.Unavailable("save contract", err)
}

// A replica has the identifier and the OIDs of its primary. pg_upgrade keeps the OIDs, and changes the identifier.
const readHome = `
SELECT format('%s.%s %s %s', here.oid, 'oncebox.consumer'::regclass::oid, current_setting('server_version_num')::int / 10000, system_identifier)
FROM pg_database AS here, pg_control_system()
WHERE datname = current_database()`

// Home identifies this copy of the tables.
func Home(ctx context.Context, s *Store) (home string, err error) {
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, s.db.In(readHome), nil, &home) })
	return home, db.Unanswered("identify the database", err)
}
