package servicestate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// The names of all records; the package's comment describes them. Three are followed by a consumer's name.
const (
	NameRestore    = " restore"
	NameBackup     = " backup"
	NameProcesses  = " processes"
	NameReconciled = " reconciled"
	NameLifecycle  = " lifecycle"
	NameOutbox     = " outbox"
	NameRelays     = " relays"
	NameScheduled  = " scheduled"
	NameTraffic    = " traffic"
	NameParts      = " parts"
	NameOutset     = " outset "
	NameStanding   = " standing "
	NameLoop       = " loop "
	NameGuessed    = " guessed "
)

// subjects name the records in the error of a read.
var subjects = map[string]string{
	NameRestore:    "the last restore",
	NameBackup:     "where the consumers stood at the backup",
	NameProcesses:  "which processes run",
	NameReconciled: "what was reconciled",
	NameLifecycle:  "which consumers are paused",
	NameOutbox:     "the outbox's broker",
	NameRelays:     "where the relays publish",
	NameScheduled:  "the last scheduled call",
	NameParts:      "the names of endpoints, webhooks, jobs and performers",
	NameTraffic:    "the last hour's traffic",
}

// ConsumerContracts returns the contracts of consumers, sorted by name, and no record. It returns none if from is nil. The errors
// are those of [store.Contracts].
func ConsumerContracts(ctx context.Context, from store.Contracts) ([]store.Contract, error) {
	if from == nil {
		return nil, nil
	}
	rows, err := from.Contracts(ctx)
	consumers, _ := SplitContracts(rows)
	return consumers, err
}

// SplitContracts separates the contracts of consumers from the records, and keeps the order of both.
func SplitContracts(rows []store.Contract) (consumers, records []store.Contract) {
	for _, row := range rows {
		if strings.HasPrefix(row.Consumer, " ") {
			records = append(records, row)
		} else {
			consumers = append(consumers, row)
		}
	}
	return consumers, records
}

// IsUnprepared reports whether an error means that the store lacks a table, or the right to use one.
func IsUnprepared(err error) bool {
	return errors.Is(err, store.ErrNoTables) || errors.Is(err, store.ErrNoRights)
}

// UnlessUnprepared returns err, or nil if [IsUnprepared] holds.
func UnlessUnprepared(err error) error {
	if IsUnprepared(err) {
		return nil
	}
	return err
}

// Record is the name of a record whose value is a T.
type Record[T any] string

// Find decodes the record from rows that were read already. Value and revision are zero if the record is missing.
func (n Record[T]) Find(rows []store.Contract) (value T, revision int64, err error) {
	i := slices.IndexFunc(rows, func(row store.Contract) bool { return row.Consumer == string(n) })
	if i < 0 {
		return value, 0, nil
	}
	err = json.Unmarshal(rows[i].Terms, &value)
	return value, rows[i].Revision, err
}

// Read is [Record.Find] in a store that has the role Contracts. The errors include those of [store.Contracts].
func (n Record[T]) Read(ctx context.Context, st *roles.Store) (value T, revision int64, err error) {
	row, err := st.Contract(ctx, string(n))
	if err == nil && row.Revision > 0 {
		revision, err = row.Revision, json.Unmarshal(row.Terms, &value)
	}
	if subject, ok := subjects[string(n)]; ok && err != nil {
		err = fmt.Errorf("read %s: %w", subject, err)
	}
	return value, revision, err
}

// Save replaces the revision that was read, which is 0 for a new record. If another save was faster, the error is
// [store.ErrConflict].
func (n Record[T]) Save(ctx context.Context, st *roles.Store, value T, read int64) error {
	return n.save(ctx, st.Contracts.SaveContract, value, read)
}

// saver stores a row, as [store.Contracts].SaveContract does.
type saver = func(context.Context, store.Contract) error

// audited returns a saver that adds an entry to the audit trail, unless that has no verb or the store no way to.
func audited(st *roles.Store, entry store.TrailEntry) saver {
	if st.Lifecycle == nil || entry.Verb == "" {
		return st.Contracts.SaveContract
	}
	return func(ctx context.Context, row store.Contract) error { return st.Lifecycle.SaveAudited(ctx, row, entry) }
}

func (n Record[T]) save(ctx context.Context, save saver, value T, read int64) error {
	terms, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return save(ctx, store.Contract{Consumer: string(n), Revision: read + 1, Terms: terms})
}

// Change reads the record, edits it, and returns the result. Nothing is saved if edit fails or changes nothing. If another
// save was faster, Change begins again, so edit may run several times.
func (n Record[T]) Change(ctx context.Context, st *roles.Store, edit func(*T) error) (value T, revision int64, err error) {
	return n.change(ctx, st, st.Contracts.SaveContract, edit)
}

func (n Record[T]) change(ctx context.Context, st *roles.Store, save saver, edit func(*T) error) (value T, revision int64, err error) {
	for {
		if value, revision, err = n.Read(ctx, st); err != nil {
			return value, revision, err
		}
		if changed, err := apply(edit, &value); err != nil || !changed {
			return value, revision, err
		}
		if err := n.save(ctx, save, value, revision); !errors.Is(err, store.ErrConflict) {
			return value, revision + 1, err
		}
	}
}

// apply edits a value, and reports whether its stored form has changed.
func apply[T any](edit func(*T) error, value *T) (changed bool, err error) {
	before, err := json.Marshal(value)
	if err != nil {
		return false, err
	}
	if err := edit(value); err != nil {
		return false, err
	}
	after, err := json.Marshal(value)
	return !bytes.Equal(before, after), err
}
