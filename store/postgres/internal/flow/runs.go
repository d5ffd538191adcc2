package flow

import (
	"context"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// unflushed spares a mark or a count the wait for the disk: neither has to outlive the server.
const unflushed = `SELECT set_config('synchronous_commit', 'off', true)`

// beginRuns and endRuns lock rows in one order, so that batches with the same claims can't deadlock.
const beginRuns = `
INSERT INTO oncebox.inbox_run AS run (claim_id, consumer)
SELECT claim_id, $2
FROM unnest($1::uuid[]) AS claim_id
ORDER BY claim_id
ON CONFLICT ON CONSTRAINT inbox_run_once
DO UPDATE SET deaths = run.deaths + run.running::integer, running = $3, at = excluded.at
RETURNING claim_id, deaths`

// BeginRuns marks claims whose handlers are about to run; see [store.Marking].
func (s *Store) BeginRuns(ctx context.Context, consumer store.Consumer, claims []dedup.ClaimID, alone bool) ([]int, error) {
	registered, err := s.db.Register(ctx, consumer)
	if err != nil {
		return nil, err
	}
	found := make(map[dedup.ClaimID]int, len(claims))
	err = s.db.Pipeline(ctx, db.Call{SQL: unflushed, Each: db.SkipRow}, s.call(beginRuns, func(scan func(...any) error) error {
		var claim pgtype.UUID
		var deaths int
		err := scan(&claim, &deaths)
		found[claim.Bytes] = deaths
		return err
	}, db.UUIDArray(claims), registered.ID, alone))
	if err != nil {
		return nil, db.Unavailable("mark runs", err)
	}
	deaths := make([]int, len(claims))
	for i, claim := range claims {
		deaths[i] = found[claim]
	}
	return deaths, nil
}

const endRuns = `
DELETE FROM oncebox.inbox_run
WHERE claim_id = ANY (ARRAY(SELECT claim_id FROM oncebox.inbox_run WHERE claim_id = ANY ($1::uuid[]) ORDER BY claim_id FOR UPDATE))`

// EndRuns removes the marks of claims; see [store.Marking].
func (s *Store) EndRuns(ctx context.Context, claims []dedup.ClaimID) error {
	err := s.db.Pipeline(ctx, db.Call{SQL: unflushed, Each: db.SkipRow}, s.call(endRuns, nil, db.UUIDArray(claims)))
	return db.Unavailable("end runs", err)
}
