package main

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/ending"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/jobrun"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
)

func TestJobsRun_RunsATimeUntilItHasSucceeded(t *testing.T) {
	b := setup(t)
	var mended atomic.Bool
	ran := make(chan time.Time, 10)
	job, err := jobs.New(b.Store, jobs.Config{
		Name: "leaping", Cron: "0 0 29 2 *", Transactional: true, MaxAttempts: 1, Logger: slog.New(slog.DiscardHandler),
		Do: func(_ context.Context, at time.Time) error {
			if ran <- at; !mended.Load() {
				return errors.New("no such table")
			}
			return nil
		},
	})
	require.NoError(t, err)
	runUntil := func(which store.RecordChoice) { // a process looks at once when it starts
		b.changeDeferred(`UPDATE oncebox.idempotency_store SET locked_until = locked_until - interval '1 minute'`)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- job.Run(ctx) }()
		await.True(t, patience, 10*time.Millisecond, func() bool {
			found, err := b.ListRecords(t.Context(), store.RecordQuery{Which: which}, 10)
			return err == nil && len(found) == 1
		}, "the run is not %s", which)
		stop()
		require.NoError(t, <-ended)
	}
	b.reportJob("leaping", store.JobReport{})
	at := time.Now().Add(-time.Minute).Truncate(time.Second)
	run := []string{"jobs", "run", "leaping", "--why", "mended", "--at", at.Format(time.RFC3339)}
	out, _ := b.do(0, append(run, "--dry-run")...)
	require.Contains(t, out, "would run")
	b.do(0, run...)
	_, errOut := b.do(cli.StatusFailed, run...)
	require.Contains(t, errOut, "is about to")
	runUntil(store.ChooseFailed)
	mended.Store(true)
	b.do(0, run...)
	runUntil(store.ChooseCompleted)
	require.Len(t, ran, 2)
	require.True(t, at.Equal(<-ran))
	_, errOut = b.do(cli.StatusFailed, run...)
	require.Contains(t, errOut, "it has succeeded")
	out, _ = b.do(0, "trail")
	require.Contains(t, out, "mended")
	out, _ = b.do(0, "jobs", "run", "leaping", "--why", "now")
	require.Contains(t, out, "will run")
}

func TestJobsRun_RefusesTimesThatItCannotVouchFor(t *testing.T) {
	b := setup(t)
	b.reportJob("nightly", store.JobReport{})
	_, errOut := b.do(cli.StatusWrongUse, "jobs", "run", "nightly", "--why", "x", "--at", "2999-01-01T00:00:00Z")
	require.Contains(t, errOut, "has not come")
	_, errOut = b.do(cli.StatusFailed, "jobs", "run", "nightly", "--why", "x", "--at", "2001-01-01T00:00:00Z")
	require.Contains(t, errOut, "too long ago")
}

func TestStuck_CallsAnInterruptedRunOfAJobNoPayment(t *testing.T) {
	b := setup(t)
	b.reportJob("nightly", store.JobReport{Next: time.Now().Add(time.Hour)})
	key := jobrun.Key(time.Now())
	id, err := dedup.NewClaimID("nightly", key)
	require.NoError(t, err)
	lease, _, err := b.Take(t.Context(), store.RecordClaim{Claim: store.Claim{ID: id, Consumer: store.Consumer{Name: "nightly", Retention: time.Hour}}, Key: key, Lease: time.Hour})
	require.NoError(t, err)
	require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate}, nil))
	listed := shownByStuck(t, &aged{Store: b.Store})
	require.Len(t, listed, 1)
	require.Equal(t, "job_failed", listed[0].Rule)
}

func TestDead_NamesTheStepOfALetterAndOffersNoRedriveOfALateEffect(t *testing.T) {
	b := setup(t)
	step := letter.Step{Saga: "checkout", Name: "charge", Instance: dedup.ClaimID{1}}
	late := store.DeadLetter{Consumer: billing, Class: dedup.ClassPermanent, Topic: "answers", Reason: step.Into(letter.ErrAfterUndoing.Error())}
	require.NoError(t, b.Quarantine(t.Context(), late))
	for _, command := range [][]string{{"dead", "causes"}, {"dead", "list"}, {"dead", "show", idText(late.ID())}} {
		out, _ := b.do(0, command...)
		require.Contains(t, out, `step charge of saga "checkout"`)
		require.NotContains(t, out, "dead redrive")
	}
	page := pageOfConsole(t, &aged{Store: b.Store}, "letter?id="+idText(late.ID()))
	require.Contains(t, page, `step charge of saga "checkout"`)
	require.Contains(t, page, "took effect after its undoing")
	require.NotContains(t, page, "dead redrive")
}

func TestRecords_FailAnswersTheSagaOfACommand(t *testing.T) {
	b := setup(t)
	to := address.Address{Instance: dedup.ClaimID{1}, Began: "x", Step: "charge", Generation: 1}
	metadata := to.Onto(map[string]string{address.AnswerTo: "answers"})
	id, err := dedup.NewClaimID(billing.Name, to.Key())
	require.NoError(t, err)
	lease, _, err := b.Take(t.Context(), store.RecordClaim{Claim: store.Claim{ID: id, Consumer: billing}, Key: to.Key(), Lease: time.Hour})
	require.NoError(t, err)
	kept := store.DeadLetter{
		Consumer: billing, ClaimID: id, Class: dedup.ClassIndeterminate, Topic: "till", Metadata: metadata, Reason: letter.Reason("no answer", metadata, letter.Paired),
	}
	require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate, Letter: &kept}, nil))
	shown, _ := b.do(0, "dead", "show", idText(kept.ID()))
	require.Regexp(t, `reason +no answer\n`, shown)

	_, noted := b.do(0, "records", "fail", id.String(), "--expect-version", "1", "--why", "declined")
	require.Contains(t, noted, "its saga gets the answer")
	answered, err := ending.Book{Store: b.Store, Consumer: billing}.Has(t.Context(), to)
	require.NoError(t, err)
	require.True(t, answered)
}
