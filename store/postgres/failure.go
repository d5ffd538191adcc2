package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
)

// countFailure counts a failed run of a claim. It preserves the mark of relyOnFailure.
const countFailure = `
INSERT INTO oncebox.inbox_attempt AS so_far (claim_id, consumer, class)
VALUES ($1, $2, $3)
ON CONFLICT ON CONSTRAINT inbox_attempt_claim
DO UPDATE SET attempts = so_far.attempts + 1, last_at = clock_timestamp(),
              class = CASE WHEN so_far.class = 'forestalled' THEN so_far.class ELSE excluded.class END
RETURNING attempts`

// Fail counts a failed run of the handler, and dead-letters the message if it was the last attempt; see [store.Inbox].
func (l *ledger) Fail(ctx context.Context, failure store.Failure) (store.Settlement, error) {
	if err := rules.CheckFailure(failure); err != nil {
		return store.Settlement{}, err
	}
	// The handler's time limits don't apply to these writes.
	failure.Claim.Wait, failure.Claim.IdleTimeout = 0, 0
	consumer, err := l.claimant(ctx, failure.Claim)
	if err != nil {
		return store.Settlement{}, err
	}
	var settled store.Settlement
	err = l.db.Transaction(ctx, func(s db.Session) error {
		settled = store.Settlement{}
		return l.fail(ctx, s, failure, consumer.ID, &settled)
	})
	return settled, db.Unavailable("record failure", err)
}

func (l *ledger) fail(ctx context.Context, s db.Session, failure store.Failure, consumer int16, settled *store.Settlement) error {
	err := s.Row(ctx, l.sql.countFailure, []any{db.UUIDOf(failure.Claim.ID), consumer, string(failure.Class)}, &settled.Attempts)
	if err != nil {
		return fmt.Errorf("count: %w", err)
	}
	letter, final := rules.LetterAfter(failure, settled.Attempts)
	if !final {
		return nil
	}
	taken, err := runSteps(ctx, s, l.claimSteps(failure.Claim, consumer, true))
	if err != nil {
		return err
	}
	if !taken {
		settled.Held, err = l.readHeldClaim(ctx, s, failure.Claim)
		return err
	}
	if err := l.storeLetterIn(ctx, s, letter, consumer); err != nil {
		return err
	}
	settled.Buried = true
	return nil
}

// storeLetter stores a letter once and counts it after that.
const storeLetter = `
INSERT INTO oncebox.dead_letter AS letter
  (id, claim_id, consumer, class, reason, attempts, topic, message_id, metadata, payload)
SELECT $1, $2, $3, $4, $5, $6, $7, $8, $9, $10
WHERE ` + db.Durable + `
ON CONFLICT ON CONSTRAINT dead_letter_once
DO UPDATE SET seen = letter.seen + 1, last_at = clock_timestamp()`

// Quarantine stores a dead letter without a claim; see [store.Inbox].
func (l *ledger) Quarantine(ctx context.Context, letter store.DeadLetter) error {
	if err := rules.CheckQuarantine(letter); err != nil {
		return err
	}
	consumer, err := l.db.Register(ctx, letter.Consumer)
	if err != nil {
		return err
	}
	err = l.db.Transaction(ctx, func(s db.Session) error { return l.storeLetterIn(ctx, s, letter, consumer.ID) })
	return db.Unavailable("quarantine", err)
}

func (l *ledger) storeLetterIn(ctx context.Context, s db.Session, letter store.DeadLetter, consumer int16) error {
	encode := db.EncodeText
	if l.vetting.narrow.Load() {
		encode = db.EncodeASCII
	}
	id := letter.ID()
	metadata, payload, err := l.db.Content(seal.Letter(id), letter.Metadata, letter.Payload, encode, false)
	if err != nil {
		return fmt.Errorf("store dead letter: %w", err)
	}
	_, err = s.Exec(ctx, l.sql.storeLetter, []any{
		db.UUIDOf(id),
		pgtype.UUID{Bytes: letter.ClaimID, Valid: !letter.ClaimID.IsZero()},
		consumer, string(letter.Class), encode(db.Cut(letter.Reason, store.MaxReasonBytes)), letter.Attempts,
		encode(letter.Topic), encode(letter.MessageID), metadata, payload,
	})
	if err != nil {
		return fmt.Errorf("store dead letter: %w", err)
	}
	if letter.Holds != nil {
		return flow.Hold(ctx, &l.flowPart, s, letter, consumer)
	}
	return nil
}
