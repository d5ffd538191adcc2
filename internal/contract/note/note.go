// Package note keeps the records that are stored among the contracts, but are no consumer's contract. Their names begin
// with a space, which no consumer's name does.
//
// Invariant: a record is a JSON object, and none of its members is named like a member of a contract. Earlier releases
// decode every row as a contract.
package note

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/store"
)

// The names of all records. The package that owns a record gives it a type, by a [Name].
const (
	// Restore is the last restore; see package whole.
	Restore = " restore"
	// Backup is where the consumers stood at the backup of a restore that is under way or suspected; see package backup.
	Backup = " backup"
	// Reconciled is what comparisons with a provider's exports have left to know; see package reconciled.
	Reconciled = " reconciled"
	// Lifecycle has the pauses and rebuilds; see package lifecycle.
	Lifecycle = " lifecycle"
	// Outbox is the broker to which the outbox is published; see package destination.
	Outbox = " outbox"
	// Relays is where the relays publish; see package destination.
	Relays = " relays"
	// Scheduled is the last scheduled call of a function; see package destination.
	Scheduled = " scheduled"
	// Traffic is what the services have handled in the last hour; see package traffic.
	Traffic = " traffic"
	// Outset is followed by a consumer's name, and says where that consumer began; see package deployment.
	Outset = " outset "
	// Standing is followed by a consumer's name, and says where that consumer stands; see package standing.
	Standing = " standing "
	// Loop is followed by a consumer's name, and says how that consumer has run with Deliver; see package contract.
	Loop = " loop "
)

// subjects name the records in the error of a read.
var subjects = map[string]string{
	Restore:    "the last restore",
	Backup:     "where the consumers stood at the backup",
	Reconciled: "what was reconciled",
	Lifecycle:  "which consumers are paused",
	Outbox:     "the outbox's broker",
	Relays:     "where the relays publish",
	Scheduled:  "the last scheduled call",
	Traffic:    "the last hour's traffic",
}

// Consumers returns the contracts of consumers, sorted by name, and no record. It returns none if from is nil. The errors
// are those of [store.Contracts].
func Consumers(ctx context.Context, from store.Contracts) ([]store.Contract, error) {
	if from == nil {
		return nil, nil
	}
	rows, err := from.Contracts(ctx)
	consumers, _ := Split(rows)
	return consumers, err
}

// Split separates the contracts of consumers from the records, and keeps the order of both.
func Split(rows []store.Contract) (consumers, records []store.Contract) {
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

// Name is the name of a record whose value is a T.
type Name[T any] string

// Find decodes the record from rows that were read already. Value and revision are zero if the record is missing.
func (n Name[T]) Find(rows []store.Contract) (value T, revision int64, err error) {
	i := slices.IndexFunc(rows, func(row store.Contract) bool { return row.Consumer == string(n) })
	if i < 0 {
		return value, 0, nil
	}
	err = json.Unmarshal(rows[i].Terms, &value)
	return value, rows[i].Revision, err
}

// Read is [Name.Find] in a store. The errors include those of [store.Contracts].
func (n Name[T]) Read(ctx context.Context, from store.Contracts) (value T, revision int64, err error) {
	rows, err := from.Contracts(ctx)
	if err == nil {
		value, revision, err = n.Find(rows)
	}
	if subject, ok := subjects[string(n)]; ok && err != nil {
		err = fmt.Errorf("read %s: %w", subject, err)
	}
	return value, revision, err
}

// Save replaces the revision that was read, which is 0 for a new record. If another save was faster, the error is
// [store.ErrConflict].
func (n Name[T]) Save(ctx context.Context, to store.Contracts, value T, read int64) error {
	terms, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return to.SaveContract(ctx, store.Contract{Consumer: string(n), Revision: read + 1, Terms: terms})
}

// Change reads the record, edits it, and returns the result. Nothing is saved if edit fails or changes nothing. If another
// save was faster, Change begins again, so edit may run several times.
func (n Name[T]) Change(ctx context.Context, in store.Contracts, edit func(*T) error) (value T, revision int64, err error) {
	for {
		if value, revision, err = n.Read(ctx, in); err != nil {
			return value, revision, err
		}
		if changed, err := apply(edit, &value); err != nil || !changed {
			return value, revision, err
		}
		if err := n.Save(ctx, in, value, revision); !errors.Is(err, store.ErrConflict) {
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
