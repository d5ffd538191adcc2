// Package reconciled keeps what comparisons with a provider's exports have found out, and what no record has room for.
package reconciled

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract/note"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

const record note.Name[Findings] = note.Reconciled

// Findings are those of all providers.
//
// Invariant: it is stored in JSON.
type Findings struct {
	// Paid has the records whose payments an export has shown, and whose handlers can't run again. Each has the LockVersion at which it was
	// left, so an entry says nothing once the record has changed.
	Paid map[string]int64 `json:"paid,omitempty"`
	// Explained has the [Digest] of each ID in the exports that belongs to no record which the restore of For holds.
	Explained []string  `json:"explained,omitempty"`
	For       time.Time `json:"for,omitzero"`
}

// The limits keep the record small, since each service reads it once a minute.
const (
	MostPaid      = 2000
	MostExplained = 10_000
)

// Digest stands for a provider's ID, which no erasure would find here.
func Digest(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// Load returns none if the store shows none, also for want of a table or a right.
func Load(ctx context.Context, st *roles.Store) (Findings, error) {
	if st.Contracts == nil {
		return Findings{}, nil
	}
	found, _, err := record.Read(ctx, st.Contracts)
	return found, note.UnlessUnprepared(err)
}

// IsPaid reports whether a record is known to be paid, and not booked.
func (f Findings) IsPaid(one store.RecordState) bool {
	version, has := f.Paid[one.ClaimID.String()]
	return has && version == one.Record.LockVersion
}

// Unbooked returns the records for which IsPaid holds.
func (f Findings) Unbooked(ctx context.Context, from store.RecordLister) (all []store.RecordState, err error) {
	for text := range f.Paid {
		claim, err := dedup.ParseClaimID(text)
		if err != nil {
			return nil, fmt.Errorf("what was reconciled is damaged: %w", err)
		}
		switch one, err := from.FindRecord(ctx, claim); {
		case errors.Is(err, store.ErrNoClaim):
		case err != nil:
			return nil, err
		case f.IsPaid(one):
			all = append(all, one)
		}
	}
	return all, nil
}

// Change edits the findings. If that changes them, it adds an entry to the audit trail, unless that has no verb or the store no way to.
func Change(ctx context.Context, st *roles.Store, entry store.TrailEntry, edit func(*Findings) error) error {
	if st.Contracts == nil {
		return nil
	}
	in := st.Contracts
	if st.Lifecycle != nil && entry.Verb != "" {
		in = audited{st.Lifecycle, entry}
	}
	_, _, err := record.Change(ctx, in, edit)
	return err
}

type audited struct {
	store.Lifecycle
	entry store.TrailEntry
}

func (a audited) SaveContract(ctx context.Context, changed store.Contract) error {
	return a.SaveAudited(ctx, changed, a.entry)
}
