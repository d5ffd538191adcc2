package storetest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// buried returns the ending of a dead-lettered intent.
func buried(claim store.RecordClaim) store.Ending {
	letter := letterOf(claim.Claim)
	letter.Class = dedup.ClassPermanent
	return store.Ending{Class: dedup.ClassPermanent, Reason: "declined", Letter: &letter}
}

func settling() []fact {
	return []fact{
		{"a record may be settled alone, or with a letter alone", withRecords, func(t *testing.T, b bench) {
			alone, letter := recordOf(t, "1"), recordOf(t, "2")
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(alone), store.Ending{}, nil))
			require.Equal(t, dedup.Replay, b.verdict(alone))
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(letter), buried(letter), nil))
			require.Equal(t, dedup.FailedBefore, b.verdict(letter))
			if b.Letters != nil {
				require.Len(t, b.letters(), 1)
			}
		}},
		{"a new generation has no attempts, answer or failure", withRecords, renewing},
		{"settling runs to its end when the caller's context is cancelled", withWrites | withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			ctx, cancel := context.WithCancel(t.Context())
			err := b.Records.SettleRecord(ctx, b.own(claim), store.Ending{}, func(ctx context.Context) error {
				defer cancel()
				return b.Write(ctx, "one")
			})
			require.NoError(t, err)
			require.Equal(t, dedup.Replay, b.verdict(claim))
			b.written("one")
		}},
		{"a record is not taken over while it is being settled", withWrites | withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.advance(2 * leaseLength)
			err := b.Records.SettleRecord(t.Context(), lease, store.Ending{}, func(ctx context.Context) error {
				waiting, stop := context.WithTimeout(t.Context(), 20*time.Millisecond)
				defer stop()
				_, err := b.Records.Reclaim(waiting, claim, lease.LockVersion)
				require.Error(t, err)
				return b.Write(ctx, "one")
			})
			require.NoError(t, err)
			require.Equal(t, dedup.Replay, b.verdict(claim))
			b.written("one")
		}},
		{"a duplicate does not wait for a record that is being settled", withWrites | withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			err := b.Records.SettleRecord(t.Context(), b.own(claim), store.Ending{}, func(context.Context) error {
				asking, stop := context.WithTimeout(t.Context(), 10*time.Second)
				defer stop()
				_, held, err := b.Records.Take(asking, claim)
				require.NoError(t, err)
				require.Equal(t, dedup.Processing, held.Record.Status)
				return nil
			})
			require.NoError(t, err)
		}},
		{"a record expires when its retention is over, counted from its end", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.advance(2 * day)
			require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{}, nil))
			b.advance(day - time.Hour)
			require.Equal(t, dedup.Replay, b.verdict(claim))
			b.advance(2 * time.Hour)
			require.Equal(t, dedup.Expired, b.verdict(claim))
		}},
		{"a record that is gone without a sweep is one that the store says it has forgotten", withRecords, func(t *testing.T, b bench) {
			claim := b.answered("1", store.Ending{})
			ended := b.find(claim).Record.CompletedAt
			b.advance(400 * day)
			held, err := b.Records.Find(t.Context(), claim.ID, "")
			require.NoError(t, err)
			if held != nil {
				return
			}
			role, has := b.Records.(store.Forgetting)
			require.True(t, has, "a store that expires records must implement store.Forgetting")
			until, err := role.Forgotten(t.Context(), billing)
			require.NoError(t, err)
			require.False(t, until.Before(ended), "Forgotten says %v, but a record of %v is gone", until, ended)
		}},
		{"a long reason is cut at a character", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			ending := store.Ending{Class: dedup.ClassPermanent, Reason: "x" + strings.Repeat("€", store.MaxReasonBytes)}
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.own(claim), ending, nil))
			reason := b.find(claim).Reason
			require.LessOrEqual(t, len(reason), store.MaxReasonBytes)
			require.True(t, strings.HasSuffix(reason, "€"))
		}},
		{"an ending that is wrong is refused with its field, and changes nothing", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			for field, ending := range map[string]store.Ending{
				"Class":         {Class: dedup.ClassTransient},
				"AnswerKept":    {AnswerKept: billing.Retention + 1},
				"AnswerKept: -": {AnswerKept: -1},
			} {
				require.ErrorContains(t, b.Records.SettleRecord(t.Context(), lease, ending, nil), field)
			}
			forgetful := lease
			forgetful.Consumer.Retention = 0
			require.ErrorContains(t, b.Records.SettleRecord(t.Context(), forgetful, store.Ending{}, nil), "Retention")
			require.Equal(t, dedup.Busy, b.verdict(claim))
		}},
	}
}

func settlingMessages() []fact {
	facts := []fact{
		{"the record, what is written with it, messages and a letter are seen together", withWrites | withLetters | withRecords | withOutbox, func(t *testing.T, b bench) {
			reader := b.reader()
			claim := recordOf(t, "1")
			err := b.Records.SettleRecord(t.Context(), b.own(claim), buried(claim), func(ctx context.Context) error {
				require.NoError(t, b.Write(ctx, "refusal"))
				require.NoError(t, b.Outbox.Append(ctx, note("a", "refused")))
				require.Equal(t, dedup.Processing, b.find(claim).Record.Status)
				b.written()
				return nil
			})
			require.NoError(t, err)
			require.Equal(t, dedup.FailedBefore, b.verdict(claim))
			require.Equal(t, dedup.ClassPermanent, b.find(claim).Record.Failure)
			require.Equal(t, "declined", b.find(claim).Reason)
			b.written("refusal")
			require.Equal(t, []string{"refused"}, reader.payloads())
			require.Len(t, b.letters(), 1)
		}},
		{"the transaction is closed when the record is settled", withWrites | withRecords | withOutbox, func(t *testing.T, b bench) {
			var kept context.Context
			err := b.Records.SettleRecord(t.Context(), b.own(recordOf(t, "1")), store.Ending{}, func(ctx context.Context) error {
				kept = ctx
				return nil
			})
			require.NoError(t, err)
			require.Error(t, b.Write(kept, "late"))
			require.ErrorIs(t, b.Outbox.Append(kept, note("a", "late")), store.ErrTxClosed)
			b.written()
		}},
		{"a new generation begins on an ended record, afresh", withWrites | withRecords | withOutbox, renewingWithMessages},
	}
	for name, fail := range map[string]func(b bench, ctx context.Context) error{
		"fails":                  func(bench, context.Context) error { return errWrite },
		"aborts the transaction": func(b bench, ctx context.Context) error { return b.Abort(ctx) },
		"panics":                 func(bench, context.Context) error { panic(errWrite) },
	} {
		facts = append(facts, fact{"nothing happens when what is written with the record " + name, withWrites | withLetters | withRecords | withOutbox, func(t *testing.T, b bench) {
			nothingSettled(t, b, fail)
		}})
	}
	return facts
}

// nothingSettled fails to settle a record, in the last moment, and then settles it.
func nothingSettled(t *testing.T, b bench, fail func(b bench, ctx context.Context) error) {
	reader := b.reader()
	claim := recordOf(t, "1")
	lease := b.own(claim)
	before := b.find(claim)
	var kept context.Context
	settle := func(end func(b bench, ctx context.Context) error) (err error) {
		defer func() {
			if panicked, is := recover().(error); is {
				err = panicked
			}
		}()
		return b.Records.SettleRecord(t.Context(), lease, buried(claim), func(ctx context.Context) error {
			kept = ctx
			require.NoError(t, b.Write(ctx, "one"))
			require.NoError(t, b.Outbox.Append(ctx, note("a", "1")))
			return end(b, ctx)
		})
	}
	require.Contains(t, []error{errWrite, store.ErrAborted}, kindOf(settle(fail)))
	require.Error(t, b.Write(kept, "late"))
	after := b.find(claim)
	after.Now = before.Now
	require.Equal(t, before, after)
	b.written()
	require.Empty(t, reader.payloads())
	require.Empty(t, b.letters())

	require.NoError(t, b.Records.Extend(t.Context(), lease, leaseLength), "its owner still owns it")
	require.NoError(t, settle(func(bench, context.Context) error { return nil }))
	b.written("one")
}

func renewing(t *testing.T, b bench) { renew(t, b, nil) }

func renewingWithMessages(t *testing.T, b bench) {
	reader := b.reader()
	claim := renew(t, b, func(ctx context.Context) error { return b.Outbox.Append(ctx, note("a", "said")) })
	said := reader.read()
	require.Len(t, said, 2, "they are two messages")
	require.ElementsMatch(t, []string{b.messageID(claim.ID, 0), b.messageID(dedup.GenerationID(claim.ID, 2), 0)},
		[]string{said[0].ID, said[1].ID})
}

// renew takes a record through two generations, settles each with say, and returns its claim.
func renew(t *testing.T, b bench, say func(ctx context.Context) error) store.RecordClaim {
	claim := recordOf(t, "1")
	lease := b.own(claim)
	require.NoError(t, b.Records.ReleaseRecord(t.Context(), lease, store.Release{Counted: true}))
	lease = b.reclaim(claim)
	ending := store.Ending{Class: dedup.ClassPermanent, Reason: "declined", Answer: store.Answer{Code: 402, Body: []byte("no")}}
	require.NoError(t, b.Records.SettleRecord(t.Context(), lease, ending, say))

	fingerprint, err := dedup.FingerprintFrom(append([]byte{1}, make([]byte, 32)...))
	require.NoError(t, err)
	claim.Fingerprint = fingerprint
	renewed, err := b.Records.Renew(t.Context(), claim, lease.LockVersion)
	require.NoError(t, err)
	require.Equal(t, 2, renewed.Generation)
	require.Greater(t, renewed.LockVersion, lease.LockVersion)
	require.Zero(t, renewed.Attempts)
	held := b.find(claim)
	require.Equal(t, dedup.Processing, held.Record.Status)
	require.True(t, held.Record.Fingerprint.Equal(fingerprint))
	require.Empty(t, held.Record.Failure)
	require.Empty(t, held.Reason)
	require.Zero(t, held.Attempts)
	require.Equal(t, store.Answer{}, held.Answer)

	require.NoError(t, b.Records.SettleRecord(t.Context(), renewed, store.Ending{}, say))

	unknown := recordOf(t, "2")
	lease = b.own(unknown)
	require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate}, nil))
	_, err = b.Records.Renew(t.Context(), unknown, lease.LockVersion)
	require.ErrorIs(t, err, dedup.ErrLeaseLost, "it is unknown whether it has taken effect")
	return claim
}
