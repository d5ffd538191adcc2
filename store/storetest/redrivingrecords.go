package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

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
		{"a record that has failed permanently begins its next generation with its next delivery", withRecords | withCalls | withOutbox | withRepairs, func(t *testing.T, b bench) {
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
		{"a call that may have had an effect is made again only as new", withRecords | withCalls | withOutbox | withRepairs, func(t *testing.T, b bench) {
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
		{"an outcome that is unknown has to be resolved first", withRecords | withOutbox | withResolver | withRepairs, func(t *testing.T, b bench) {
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
		{"a record that is in progress is left alone", withBase | withRecords | withOutbox | withRepairs, func(t *testing.T, b bench) {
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
		{"what was undone before it ran never runs", withRecords | withOutbox | withResolver | withRepairs, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			letter := b.buryRecord(b.own(claim), dedup.ClassIndeterminate)
			b.resolve(claim, store.ResolveReopened)
			ending := store.Ending{Class: dedup.ClassPermanent, Reason: store.Forestalled}
			require.NoError(t, b.Records.SettleRecord(t.Context(), b.reclaim(claim), ending, nil))
			b.refused(asNew(letter), store.ErrClaimTaken, "undone")
		}},
		{"a letter whose record is gone says nothing of an outcome that was unknown", withBase | withOutbox | withRepairs, func(t *testing.T, b bench) {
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
