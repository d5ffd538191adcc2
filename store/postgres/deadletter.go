package postgres

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// storeLetter stores a letter once and counts it after that.
const storeLetter = `
INSERT INTO oncebox.dead_letter AS letter
  (id, claim_id, consumer, class, reason, attempts, topic, message_id, metadata, payload)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
ON CONFLICT ON CONSTRAINT dead_letter_once
DO UPDATE SET seen = letter.seen + 1, last_at = clock_timestamp()`

// Quarantine stores a dead letter without a claim; see [store.Inbox].
func (l *ledger) Quarantine(ctx context.Context, letter store.DeadLetter) error {
	if !letter.Class.Final() {
		return fmt.Errorf("quarantine: Class: %q does not end a message's way", letter.Class)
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
	payload := letter.Payload
	if payload == nil {
		payload = []byte{}
	}
	_, err := s.Exec(ctx, l.sql.storeLetter, []any{
		db.UUIDOf(letter.ID()),
		pgtype.UUID{Bytes: letter.ClaimID, Valid: !letter.ClaimID.IsZero()},
		consumer, string(letter.Class), encode(db.Cut(letter.Reason, store.MaxReasonBytes)), letter.Attempts,
		encode(letter.Topic), encode(letter.MessageID), db.EncodeMetadata(letter.Metadata, encode), payload,
	})
	if err != nil {
		return fmt.Errorf("store dead letter: %w", err)
	}
	return nil
}
