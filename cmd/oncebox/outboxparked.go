package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
)

// parkedView is a parked message without its content.
type parkedView struct {
	Number    int64  `json:"number"`
	Bucket    int    `json:"bucket"`
	Topic     string `json:"topic"`
	MessageID string `json:"message_id"`
	// Key is a digest of the ordering key.
	Key      string   `json:"key,omitempty"`
	State    string   `json:"state"`
	Attempts int      `json:"attempts"`
	ParkedAt instant  `json:"parked_at"`
	RetryIn  age      `json:"retry_in_seconds"`
	Headers  []string `json:"header_names"`
	Error    string   `json:"error"`
}

func viewOfParked(one store.ParkedMessage) parkedView {
	view := parkedView{
		Number: one.Number, Bucket: one.Bucket, Topic: one.Topic, MessageID: one.ID, State: string(one.State()), Attempts: one.Attempts,
		ParkedAt: instant(one.ParkedAt), RetryIn: age(one.Wait), Headers: append([]string{}, slices.Sorted(maps.Keys(one.Headers))...), Error: one.Error,
	}
	if one.Key != "" {
		sum := sha256.Sum256([]byte(one.Key))
		view.Key = hex.EncodeToString(sum[:4])
	}
	if one.State() != store.ParkedWaiting {
		view.RetryIn = 0
	}
	return view
}

func parkedTable(views []parkedView) table {
	rows := table{{"NUMBER", "STATE", "TOPIC", "MESSAGE ID", "KEY", "ATTEMPTS", "PARKED", "RETRY IN", "ERROR"}}
	for _, one := range views {
		rows = append(rows, []any{
			one.Number, one.State, one.Topic, one.MessageID, orDash(one.Key), one.Attempts, one.ParkedAt, one.RetryIn, orDash(one.Error),
		})
	}
	return rows
}

func parkedCommand() *cobra.Command {
	var dead bool
	var after int64
	var limit int
	command := &cobra.Command{
		Use: "parked", Short: "List messages that could not be published, or that wait behind one", Args: noArguments,
		Long: "List messages that could not be published, or that wait behind one with the same ordering key.\n\n" +
			"Waiting messages are retried automatically. A dead message is not: it blocks its key until an\n" +
			"operator retries, skips or drops it. KEY is a digest of the ordering key.",
	}
	command.Flags().BoolVar(&dead, "dead", false, "only dead messages")
	command.Flags().Int64Var(&after, "after", 0, "start after this message number")
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of messages to list")
	return reads(command, func(ctx context.Context, s *session, _ []string) error {
		if limit < 1 {
			return wrongUse("--limit is less than 1")
		}
		views, more := []parkedView{}, false
		err := eachParked(ctx, s, after, dead, func(one store.ParkedMessage) bool {
			if more = len(views) == limit; !more {
				views = append(views, viewOfParked(one))
			}
			return !more
		})
		if err != nil {
			return err
		}
		if more {
			s.note("there are more: add --after %d", views[len(views)-1].Number)
		}
		return s.print(views, parkedTable(views))
	})
}

// eachParked visits parked messages by number, until there are no more or visit returns false.
func eachParked(ctx context.Context, s *session, after int64, dead bool, visit func(store.ParkedMessage) bool) error {
	const page = 50 // they come with their content, each up to a megabyte or more
	for {
		listed, err := s.store.ListParked(ctx, after, page, dead)
		if err != nil {
			return err
		}
		for _, one := range listed {
			if !visit(one) {
				return nil
			}
			after = one.Number
		}
		if len(listed) < page {
			return nil
		}
	}
}

// Conditions for heldUp: messages that were stored, or parked, up to a given time.
const (
	storedUntil = `at <= $1`
	parkedUntil = `parked_at <= $1`
)

// countHeldUp omits messages behind a dead one, since it is the dead message that needs attention.
const countHeldUp = `
SELECT count(*), coalesce(min(parked_at), now())
FROM oncebox.outbox_parked AS waiting
WHERE dead_at IS NULL
  AND NOT EXISTS (
    SELECT FROM oncebox.outbox_parked AS dead
    WHERE dead.bucket = waiting.bucket AND dead.ordering_key = waiting.ordering_key AND dead.id < waiting.id
      AND dead.dead_at IS NOT NULL AND NOT dead.released
  )
  AND waiting.`

// heldUp counts the parked messages that are still being retried, and returns when the oldest was parked.
func (s *session) heldUp(ctx context.Context, which string, until time.Time) (count int64, since time.Time, err error) {
	err = s.pool.QueryRow(ctx, s.in(countHeldUp+which), until).Scan(&count, &since)
	return count, since, err
}
