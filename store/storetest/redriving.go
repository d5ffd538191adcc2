package storetest

import (
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

func redrive(letter store.StoredLetter) store.RedriveOrder {
	return store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "ann", Why: "bug is fixed"}}
}

// inProgress matches the refusal of an intent that is running.
const inProgress = `in progress`

// asNew repeats an effect.
func asNew(letter store.StoredLetter) store.RedriveOrder {
	order := redrive(letter)
	order.AsNew = true
	return order
}

// resend redrives a letter, or releases it on a store without an outbox. Both have the same conditions.
func (b bench) resend(order store.RedriveOrder) (kept time.Duration, err error) {
	if releasing, is := b.Repairs.(store.Releasing); is && b.Outbox == nil {
		return 0, releasing.ReleaseLetter(b.t.Context(), order)
	}
	return b.Repairs.Redrive(b.t.Context(), order)
}

// redriven expects that the order is done at once.
func (b bench) redriven(order store.RedriveOrder) {
	b.t.Helper()
	dry := order
	dry.Dry, dry.Who = true, ""
	_, err := b.resend(dry)
	require.NoError(b.t, err)
	kept, err := b.resend(order)
	require.NoError(b.t, err)
	require.Zero(b.t, kept)
}

// refused expects that the order changes nothing.
func (b bench) refused(order store.RedriveOrder, why error, says string) {
	b.t.Helper()
	before := b.letter(order.Letter)
	for _, order.Dry = range []bool{true, false} {
		_, err := b.resend(order)
		require.ErrorIs(b.t, err, why)
		require.Regexp(b.t, says, err.Error())
		require.NotErrorIs(b.t, err, store.ErrUnavailable)
	}
	require.Equal(b.t, before, b.letter(order.Letter))
}

// quarantined stores a letter that stands for no claim of its own.
func (b bench) quarantined(letter store.DeadLetter, class dedup.Class) store.StoredLetter {
	b.t.Helper()
	letter.Class = class
	require.NoError(b.t, b.Inbox.Quarantine(b.t.Context(), letter))
	return b.letter(letter.ID())
}

func redriving() []fact {
	return []fact{
		{"a letter's message is sent again, and its next delivery runs", withUnits | withLetters | withOutbox | withRepairs, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			reader := b.reader()
			for _, claim := range []store.Claim{
				claimOf(t, "1"), claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "2", At: now}),
				claimFor(t, billing, dedup.Key{Scope: dedup.Global, ID: "3", At: now.Add(-50 * day)}),
			} {
				letter := b.bury(claim)
				b.redriven(redrive(letter))
				sent := reader.read()
				require.Len(t, sent, 1)
				want := maps.Clone(letter.Metadata)
				want[store.HeaderRedriven] = claim.ID.String()
				said := sent[0].Headers[headers.Redrive]
				require.Equal(t, billing.Name, headers.ParseCopy(said).Consumer)
				require.WithinRange(t, headers.ParseCopy(said).At, letter.LastAt, letter.LastAt.Add(time.Hour))
				want[headers.Redrive] = said
				require.Equal(t, store.Message{ID: "m-1", Topic: "orders", Headers: want, Payload: letter.Payload}, sent[0].Message)
				b.finish(claim, claim.ID.String())
				_, err := b.Repairs.Redrive(t.Context(), redrive(letter))
				require.ErrorIs(t, err, store.ErrNoLetter)
			}
			require.Empty(t, b.letters())
			require.Equal(t, []string{store.VerbRedrive, store.VerbRedrive, store.VerbRedrive}, b.repaired())
		}},
		{"a letter is redriven or dropped only as it was seen", withUnits | withOutbox | withRepairs | withExpects, func(t *testing.T, b bench) {
			letter := b.bury(claimOf(t, "1"))
			seen := redrive(letter)
			seen.Expect, seen.Until = store.Runs, letter.LastAt
			other, earlier := seen, seen
			other.Expect, earlier.Until = store.AlreadyDone, letter.LastAt.Add(-time.Microsecond)
			for says, order := range map[string]store.RedriveOrder{"forecast is runs": other, "failed again": earlier} {
				b.refused(order, store.ErrChanged, says)
				require.ErrorIs(t, b.Repairs.DropLetter(t.Context(), order.LetterOrder), store.ErrChanged)
			}
			b.redriven(seen)
		}},
		{"failed runs are counted afresh, and a letter that is stored again is new", withUnits | withLetters | withOutbox | withRepairs, func(t *testing.T, b bench) {
			for range 2 {
				for attempt := 1; attempt <= 3; attempt++ {
					settled, err := b.Inbox.Fail(t.Context(), failure(claimOf(t, "1"), dedup.ClassTransient))
					require.NoError(t, err)
					require.Equal(t, attempt, settled.Attempts)
				}
				require.Equal(t, 1, b.letters()[0].Seen)
				b.redriven(redrive(b.letters()[0]))
			}
		}},
		{"of many who redrive a letter one does", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
			reader, letter := b.reader(), b.bury(claimOf(t, "1"))
			outcomes := make([]error, 8)
			var team sync.WaitGroup
			for i := range outcomes {
				team.Go(func() { _, outcomes[i] = b.Repairs.Redrive(t.Context(), redrive(letter)) })
			}
			team.Wait()
			done := 0
			for _, err := range outcomes {
				if err == nil {
					done++
				} else if !errors.Is(err, store.ErrNoLetter) {
					require.ErrorIs(t, err, store.ErrClaimTaken)
					require.Regexp(t, inProgress, err.Error(), "only who waited too long for the one who does is told so")
				}
			}
			require.Equal(t, 1, done)
			require.Len(t, reader.read(), 1)
		}},
		{"an intent that has taken effect by another message runs again only as new", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
			first := b.bury(claimOf(t, "1"))
			twin := letterOf(claimOf(t, "1"))
			twin.MessageID = "m-2"
			second := b.quarantined(twin, dedup.ClassPermanent)
			b.redriven(redrive(first))
			b.finish(claimOf(t, "1"), "one")
			b.refused(redrive(second), store.ErrClaimTaken, "was handled")
			b.redriven(asNew(second))
			b.finish(claimOf(t, "1"), "two")
			require.Equal(t, []string{store.VerbRedriveAsNew, store.VerbRedrive}, b.repaired())
		}},
		{"an intent in progress is left alone", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
			letter := b.quarantined(letterOf(claimOf(t, "1")), dedup.ClassPermanent)
			unit := b.take(claimOf(t, "1"))
			b.refused(asNew(letter), store.ErrClaimTaken, inProgress)
			require.NoError(t, unit.Rollback(t.Context()))
			b.redriven(redrive(letter))
		}},
		{"a claim in flight is the first reason to refuse a repair", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
			if !b.Expects {
				return
			}
			claim := claimOf(t, "1")
			outdated := redrive(b.quarantined(letterOf(claim), dedup.ClassPermanent))
			outdated.Expect = store.AlreadyDone
			b.take(claim)
			_, err := b.Repairs.Redrive(t.Context(), outdated)
			for _, err := range []error{err, b.Repairs.DropLetter(t.Context(), outdated.LetterOrder), b.Repairs.ForgetClaim(t.Context(), forget(claim))} {
				require.ErrorIs(t, err, store.ErrClaimTaken)
				require.Regexp(t, inProgress, err.Error())
			}
		}},
		{"what was undone since never runs, if its undoing was committed", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
			letter := b.bury(claimOf(t, "do"))
			for _, committed := range []bool{false, true} {
				unit := b.take(claimOf(t, "undo"))
				require.Equal(t, dedup.Failed, b.also(unit, claimOf(t, "do")).Record.Status)
				if !committed {
					require.NoError(t, unit.Rollback(t.Context()))
					dry := redrive(letter)
					dry.Dry = true
					_, err := b.Repairs.Redrive(t.Context(), dry)
					require.NoError(t, err)
					continue
				}
				require.NoError(t, unit.Commit(t.Context()))
				b.refused(redrive(letter), store.ErrClaimTaken, "undone")
				b.refused(asNew(letter), store.ErrClaimTaken, "undone")
			}
			require.NoError(t, b.Repairs.DropLetter(t.Context(), asNew(letter).LetterOrder))
			require.ErrorIs(t, b.Repairs.ForgetClaim(t.Context(), forget(claimOf(t, "do"))), store.ErrClaimTaken)
		}},
		{"a key that belongs to another intent is not taken from it", withUnits | withOutbox | withRepairs, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "1"), "one")
			letter := b.quarantined(letterOf(claimOf(t, "1")), dedup.ClassKeyReused)
			b.refused(redrive(letter), store.ErrClaimTaken, "another intent")
			b.refused(asNew(letter), store.ErrKeyTaken, "")
			require.Equal(t, dedup.Completed, b.meet(claimOf(t, "1")).Record.Status)
			require.NoError(t, b.Repairs.ForgetClaim(t.Context(), forget(claimOf(t, "1"))))
			b.redriven(redrive(letter))
		}},
		{"a message without a usable key is just sent again", withBase | withOutbox | withRepairs, func(t *testing.T, b bench) {
			letter := letterOf(claimOf(t, "1"))
			letter.ClaimID = dedup.ClaimID{}
			b.redriven(redrive(b.quarantined(letter, dedup.ClassInvalidKey)))
		}},
		{"a message that is older than what was forgotten is sent again only as new", withBase | withOutbox | withRepairs, func(t *testing.T, b bench) {
			letter := b.quarantined(letterOf(claimOf(t, "1")), dedup.ClassExpired)
			b.refused(redrive(letter), store.ErrClaimTaken, "forgotten")
			b.redriven(asNew(letter))
		}},
		{"a letter that names no topic needs one", withBase | withOutbox | withRepairs, func(t *testing.T, b bench) {
			reader, letter := b.reader(), letterOf(claimOf(t, "1"))
			letter.Topic = ""
			stored := b.quarantined(letter, dedup.ClassInvalidKey)
			b.refused(redrive(stored), store.ErrMessage, "Topic")
			order := redrive(stored)
			order.Topic = "elsewhere"
			b.redriven(order)
			require.Equal(t, "elsewhere", reader.read()[0].Topic)
		}},
		{"a message that can't be sent is refused, and nothing is changed", withBase | withOutbox | withRepairs, func(t *testing.T, b bench) {
			letter := letterOf(claimOf(t, "1"))
			letter.Metadata = map[string]string{"note": strings.Repeat("x", store.MaxHeaderBytes)}
			b.refused(redrive(b.quarantined(letter, dedup.ClassInvalidKey)), store.ErrMessage, "Headers")
		}},
		{"a message that its broker still knows is kept back", withBase | withOutbox | withRepairs, func(t *testing.T, b bench) {
			reader, letter := b.reader(), letterOf(claimOf(t, "1"))
			letter.Metadata = map[string]string{"nats_stream": "ORDERS", "nats_subject": "orders.eu", "order_id": "1"}
			kept, err := b.Repairs.Redrive(t.Context(), redrive(b.quarantined(letter, dedup.ClassInvalidKey)))
			require.NoError(t, err)
			require.InDelta(t, store.Resending, kept, float64(time.Minute))
			require.Empty(t, reader.read())
			b.advance(kept + time.Second)
			moved, err := b.Outbox.MoveDue(t.Context(), 10)
			require.NoError(t, err)
			require.Equal(t, 1, moved)
			require.Equal(t, "orders.eu", reader.read()[0].Topic)
			stored := b.quarantined(letter, dedup.ClassInvalidKey)
			b.advance(store.Resending + time.Minute)
			b.redriven(redrive(stored))
		}},
	}
}

// buryRecord settles the record with a dead letter, as a consumer does.
func (b bench) buryRecord(lease store.RecordLease, class dedup.Class) store.StoredLetter {
	b.t.Helper()
	letter := letterOf(store.Claim{ID: lease.ClaimID, Consumer: lease.Consumer})
	letter.Class = class
	require.NoError(b.t, b.Records.SettleRecord(b.t.Context(), lease, store.Ending{Class: class, Reason: letter.Reason, Letter: &letter}, nil))
	return b.letter(letter.ID())
}

func redrivingRecords() []fact {
	return []fact{
		{"a record that has failed permanently begins its next generation with its next delivery", withRecords | withCalls | withResend | withRepairs, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			lease := b.own(claim)
			b.call(lease, charge)
			b.close(lease, provider.Failed)
			letter := b.buryRecord(lease, dedup.ClassPermanent)
			require.Equal(t, dedup.FailedBefore, b.verdict(claim))
			b.redriven(redrive(letter))
			require.Equal(t, dedup.Retry, b.verdict(claim))
			held := b.find(claim)
			require.Equal(t, 2, held.Record.Generation)
			require.Empty(t, held.Reason)
			next := b.reclaim(claim)
			require.Zero(t, next.Attempts)
			require.Less(t, next.Age, time.Minute)
			again := charge
			again.Key = "key-2"
			require.Equal(t, "key-2", b.call(next, again), "it has new keys for providers")
		}},
		{"a call that may have had an effect is made again only as new", withRecords | withCalls | withResend | withRepairs, func(t *testing.T, b bench) {
			for _, outcome := range []provider.Outcome{provider.Completed, provider.Unknown} {
				claim := recordOf(t, string(outcome))
				lease := b.own(claim)
				b.call(lease, charge)
				b.close(lease, outcome)
				letter := b.buryRecord(lease, dedup.ClassPermanent)
				b.refused(redrive(letter), store.ErrClaimTaken, "provider")
				b.redriven(asNew(letter))
				require.Equal(t, dedup.Retry, b.verdict(claim))
			}
		}},
		{"an outcome that is unknown has to be resolved first", withRecords | withResend | withResolver | withRepairs, func(t *testing.T, b bench) {
			resolved := make(map[store.Verb]store.StoredLetter)
			for _, verb := range []store.Verb{store.ResolveReopened, store.ResolveFailed, store.ResolveCompleted} {
				claim := recordOf(t, string(verb))
				letter := b.buryRecord(b.own(claim), dedup.ClassIndeterminate)
				b.refused(redrive(letter), store.ErrClaimTaken, "resolved first")
				b.refused(asNew(letter), store.ErrClaimTaken, "resolved first")
				b.resolve(claim, verb)
				resolved[verb] = letter
			}
			b.redriven(redrive(resolved[store.ResolveReopened]))
			require.Equal(t, 1, b.find(recordOf(t, string(store.ResolveReopened))).Record.Generation, "it goes on as it was reopened")
			b.redriven(redrive(resolved[store.ResolveFailed]))
			require.Equal(t, 2, b.find(recordOf(t, string(store.ResolveFailed))).Record.Generation)
			b.refused(redrive(resolved[store.ResolveCompleted]), store.ErrClaimTaken, "completed")
			b.redriven(asNew(resolved[store.ResolveCompleted]))
			require.Equal(t, dedup.Retry, b.verdict(recordOf(t, string(store.ResolveCompleted))))
		}},
		{"a record that is in progress is left alone", withBase | withRecords | withResend | withRepairs, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			letter := b.buryRecord(b.own(claim), dedup.ClassPermanent)
			twin := letterOf(claim.Claim)
			twin.MessageID = "m-2"
			second := b.quarantined(twin, dedup.ClassPermanent)
			b.redriven(redrive(letter))
			b.reclaim(claim)
			b.refused(asNew(second), store.ErrClaimTaken, inProgress)
			b.advance(2 * leaseLength)
			b.refused(asNew(second), store.ErrClaimTaken, "resolved first")
		}},
		{"what was undone before it ran never runs", withRecords | withResend | withResolver | withRepairs, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			letter := b.buryRecord(b.own(claim), dedup.ClassIndeterminate)
			b.resolve(claim, store.ResolveReopened)
			ending := store.Ending{Class: dedup.ClassPermanent, Reason: store.Forestalled}
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.reclaim(claim), ending, nil))
			b.refused(asNew(letter), store.ErrClaimTaken, "undone")
		}},
		{"a letter whose record is gone says nothing of an outcome that was unknown", withBase | withResend | withRepairs, func(t *testing.T, b bench) {
			letter := b.quarantined(letterOf(recordOf(t, "1").Claim), dedup.ClassIndeterminate)
			b.refused(redrive(letter), store.ErrClaimTaken, "gone")
			b.redriven(asNew(letter))
		}},
	}
}

func listingRecords() []fact {
	return []fact{
		{"records are listed by how they stand", withRecords | withRepairs, func(t *testing.T, b bench) {
			records := make(map[string]store.RecordClaim)
			for _, name := range []string{"dead", "completed", "failed", "indeterminate", "released", "busy"} {
				claim := recordOf(t, name)
				records[name] = claim
				lease := b.own(claim)
				b.advance(time.Second)
				switch name {
				case "completed":
					require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{}, nil))
				case "failed":
					require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassPermanent, Reason: "no \x00 funds"}, nil))
				case "indeterminate":
					require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate}, nil))
				case "released":
					require.NoError(t, b.Records.ReleaseRecord(t.Context(), lease, store.Release{Repeatable: true}))
				case "dead":
					b.advance(2 * leaseLength)
				}
			}
			for which, names := range map[store.RecordChoice][]string{
				store.ChooseUnresolved: {"dead", "indeterminate"}, store.ChooseProcessing: {"dead", "released", "busy"},
				store.ChooseCompleted: {"completed"}, store.ChooseFailed: {"indeterminate", "failed"},
			} {
				for _, consumer := range []string{"", billing.Name, "shipping"} {
					listed, err := b.Repairs.ListRecords(t.Context(), store.RecordQuery{Consumer: consumer, Which: which}, 10)
					require.NoError(t, err)
					if consumer == "shipping" {
						require.Empty(t, listed)
						continue
					}
					require.Len(t, listed, len(names), which)
					for i, one := range listed {
						require.Equal(t, records[names[i]].ID, one.ClaimID, which)
						found, err := b.Repairs.FindRecord(t.Context(), one.ClaimID)
						require.NoError(t, err)
						one.Now = found.Now
						require.Equal(t, found, one)
						require.Equal(t, b.find(records[names[i]]).Record, one.Record)
						require.Equal(t, billing, one.Consumer)
					}
				}
			}
			_, err := b.Repairs.ListRecords(t.Context(), store.RecordQuery{}, 10)
			require.ErrorContains(t, err, "Which")
			_, err = b.Repairs.FindRecord(t.Context(), recordOf(t, "unused").ID)
			require.ErrorIs(t, err, store.ErrNoClaim)
		}},
		{"records are found by the provider that was called, page by page", withBase | withRecords | withCalls | withRepairs, func(t *testing.T, b bench) {
			for _, name := range []string{"1", "2", "3", "4", "5"} {
				b.call(b.own(recordOf(t, name)), charge)
			}
			b.own(recordOf(t, "without"))
			query, seen := store.CallQuery{Provider: charge.Provider}, 0
			for {
				page, err := b.Repairs.ListCalled(t.Context(), query, 2)
				require.NoError(t, err)
				if len(page) == 0 {
					break
				}
				for _, one := range page {
					require.Equal(t, charge.Operation, one.Calls[0].Operation)
					query.After = one.ClaimID
				}
				seen += len(page)
			}
			require.Equal(t, 5, seen)
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for _, none := range []store.CallQuery{{Provider: "other"}, {Provider: charge.Provider, Since: now.Add(time.Hour)}} {
				page, err := b.Repairs.ListCalled(t.Context(), none, 10)
				require.NoError(t, err)
				require.Empty(t, page)
			}
		}},
	}
}

func (b bench) forecasting() store.Forecasting {
	role, _ := b.Repairs.(store.Forecasting)
	return role
}

func (b bench) forecast(letters ...store.StoredLetter) []store.Forecast {
	b.t.Helper()
	forecasts, err := b.forecasting().Forecast(b.t.Context(), letters)
	require.NoError(b.t, err)
	require.Len(b.t, forecasts, len(letters))
	return forecasts
}

func forecasting() []fact {
	return []fact{
		{"standings show the claims that have committed, in the order asked", withUnits | withForecasting, func(t *testing.T, b bench) {
			done, dead, running := claimOf(t, "done"), claimOf(t, "dead"), claimOf(t, "running")
			b.finish(done, "one")
			b.bury(dead)
			unit := b.take(running)
			known, err := b.forecasting().Standings(t.Context(), []dedup.ClaimID{running.ID, dead.ID, done.ID, claimOf(t, "new").ID, done.ID})
			require.NoError(t, err)
			require.NoError(t, unit.Rollback(t.Context()))
			require.Len(t, known, 5)
			require.Nil(t, known[0].Claim)
			require.True(t, known[1].Claim.Failed)
			require.False(t, known[2].Claim.Failed)
			require.Nil(t, known[3].Claim)
			require.Equal(t, done.ID, known[4].Claim.ClaimID)
		}},
		{"a forecast says what a redrive would do now", withUnits | withOutbox | withForecasting, func(t *testing.T, b bench) {
			b.finish(claimOf(t, "done"), "one")
			done := b.quarantined(letterOf(claimOf(t, "done")), dedup.ClassPermanent)
			gone := b.bury(claimOf(t, "gone"))
			b.redriven(redrive(gone))
			nowhere := letterOf(claimOf(t, "nowhere"))
			nowhere.Topic = ""
			forecasts := b.forecast(b.bury(claimOf(t, "runs")), done, gone, b.quarantined(nowhere, dedup.ClassPermanent))
			for i, prospect := range []store.Prospect{store.Runs, store.AlreadyDone, store.Gone, store.Unsendable} {
				require.Equal(t, prospect, forecasts[i].Prospect)
			}
			require.Equal(t, "orders", forecasts[0].Topic)
			require.Empty(t, forecasts[0].Letter.Payload)
		}},
		{"a forecast counts the messages behind a letter that holds its key", withUnits | withDeferring | withForecasting, func(t *testing.T, b bench) {
			letter := b.letter(b.buryInLane("1", "a").Letter)
			b.putAside("2", "a", 0)
			b.putAside("3", "a", 0)
			forecast := b.forecast(letter)[0]
			require.Equal(t, store.Forecast{Letter: forecast.Letter, Prospect: store.Runs, Topic: "orders", Direct: true, Holds: true, Behind: 2}, forecast)
		}},
		{"more than 1000 at once are refused", withForecasting, func(t *testing.T, b bench) {
			_, err := b.forecasting().Standings(t.Context(), make([]dedup.ClaimID, 1001))
			require.Error(t, err)
			_, err = b.forecasting().Forecast(t.Context(), make([]store.StoredLetter, 1001))
			require.Error(t, err)
		}},
	}
}
