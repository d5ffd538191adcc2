package servicestate

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

const reconciledRecord Record[Reconciled] = NameReconciled

// Reconciled is what comparisons with the exports of all providers have found out, and what no payment's record has room for.
//
// Invariant: it is stored in JSON.
type Reconciled struct {
	// Paid has the records whose payments an export has shown, and whose handlers can't run again. Each has the LockVersion at which it was
	// left, so an entry says nothing once the record has changed.
	Paid map[string]int64 `json:"paid,omitempty"`
	// Explained has the [ExplainedDigest] of each ID in the exports that belongs to no record which the restore of For holds.
	Explained []string  `json:"explained,omitempty"`
	For       time.Time `json:"for,omitzero"`
}

// The limits keep the record small, since each service reads it once a minute.
const (
	MostPaid      = 2000
	MostExplained = 10_000
)

// ExplainedDigest stands for a provider's ID, which no erasure would find here.
func ExplainedDigest(id string) string {
	sum := sha256.Sum256([]byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// LoadReconciled returns none if the store shows none, also for want of a table or a right.
func LoadReconciled(ctx context.Context, st *roles.Store) (Reconciled, error) {
	if st.Contracts == nil {
		return Reconciled{}, nil
	}
	found, _, err := reconciledRecord.Read(ctx, st)
	return found, UnlessUnprepared(err)
}

// IsPaid reports whether a record is known to be paid, and not booked.
func (f Reconciled) IsPaid(one store.RecordState) bool {
	version, has := f.Paid[one.ClaimID.String()]
	return has && version == one.Record.LockVersion
}

// Unbooked returns the records for which IsPaid holds.
func (f Reconciled) Unbooked(ctx context.Context, from store.RecordLister) (all []store.RecordState, err error) {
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

// ChangeReconciled edits the findings. If that changes them, it adds an entry to the audit trail, unless that has no verb or the store no way to.
func ChangeReconciled(ctx context.Context, st *roles.Store, entry store.TrailEntry, edit func(*Reconciled) error) error {
	if st.Contracts == nil {
		return nil
	}
	_, _, err := reconciledRecord.change(ctx, st, audited(st, entry), edit)
	return err
}
