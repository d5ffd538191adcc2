package repair

import (
	"cmp"
	"context"
	"errors"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Resend redrives the exhausted letters, and retries the dead outbox messages, whose errors show an outage. The store
// needs the roles Repairs, Forecasting and Operator.
type Resend struct {
	Order
	// Topic, unless empty, selects one topic.
	Topic string
	// Skipped also takes outbox messages that were skipped. They arrive out of order.
	Skipped bool
	// Anyway is as in [Redrive].
	Anyway bool
}

// Outage is the cause for which messages of a topic have failed, in a consumer or, without one, in a relay.
type Outage struct{ Consumer, Topic, Cause string }

// ResendRun takes its steps for the letters, and then Finish for the outbox. Its Result counts both.
type ResendRun struct {
	*LetterRun
	// Sent counts the messages that were sent again.
	Sent map[Outage]int
	// Skipped counts the skipped outbox messages that stay, and Others the failures that no outage has caused.
	Skipped, Others int

	action Resend
	dry    bool
}

// Arguments implements [Action].
func (a Resend) Arguments() []string {
	return commandLine{"resend"}.text("--topic", a.Topic).on("--skipped", a.Skipped).on("--anyway", a.Anyway)
}

// Do sends the messages again, with the result and the errors of [Redrive.Do].
func (a Resend) Do(ctx context.Context, st *roles.Store) (LetterResult, error) {
	run, err := a.Start(ctx, st, false)
	if err != nil {
		return LetterResult{}, err
	}
	if err = run.allSteps(ctx); err == nil {
		err = run.Finish(ctx)
	}
	return run.Result, err
}

// Start is as in [LetterAction].
func (a Resend) Start(ctx context.Context, st *roles.Store, dry bool) (run *ResendRun, err error) {
	if err := needRole(st.Operator); err != nil {
		return nil, err
	}
	run = &ResendRun{Sent: make(map[Outage]int), action: a, dry: dry}
	causes := make(map[[16]byte]Outage)
	exhausted := Letters{Selection: triage.Selection{Class: dedup.ClassExhausted}}
	run.LetterRun, err = exhausted.start(ctx, st, a.Order, func(one store.Forecast) (ok bool) {
		causes[one.Letter.ID], ok = run.outageOf(one.Letter.Consumer.Name, one.Letter.Topic, one.Letter.Reason)
		return ok
	})
	if err != nil {
		return nil, err
	}
	run.change = func(ctx context.Context, i int) error {
		err := run.redrive(ctx, i, store.RedriveOrder{LetterOrder: run.orders[i], Dry: dry})
		if err == nil {
			run.Sent[causes[run.orders[i].Letter]]++
		}
		return err
	}
	if dry || a.Anyway {
		return run, nil
	}
	state, refusal, err := findRelay(ctx, st)
	if err != nil || state.Dead > 0 || a.Skipped {
		return run, cmp.Or(err, refusal)
	}
	return run, run.checkRelay(ctx, "")
}

// outageOf reports whether a failed message is to be sent again, and counts those with another cause.
func (r *ResendRun) outageOf(consumer, topic, failure string) (Outage, bool) {
	if r.action.Topic != "" && r.action.Topic != topic {
		return Outage{}, false
	}
	cause, ok := outageIn(failure)
	if !ok {
		r.Others++
	}
	return Outage{consumer, topic, cause}, ok
}

// Finish retries the dead messages of the outbox. Errors are the store's.
func (r *ResendRun) Finish(ctx context.Context) error {
	var failed error
	err := ListParked{Dead: true}.Each(ctx, r.store, func(one store.ParkedMessage) bool {
		failed = r.retry(ctx, one)
		return failed == nil
	})
	return cmp.Or(failed, err)
}

func (r *ResendRun) retry(ctx context.Context, one store.ParkedMessage) (err error) {
	outage, ok := r.outageOf("", one.Topic, one.Error)
	if !ok {
		return nil
	}
	if one.Released && !r.action.Skipped {
		r.Skipped++
		return nil
	}
	if !r.dry {
		err = ChangeParked{Order: r.action.Order, Verb: RetryParked}.Step(ctx, r.store, one.Number)
	}
	switch {
	case errors.Is(err, store.ErrNotParked):
		r.Result.Gone++
	case err != nil:
		return err
	default:
		r.Result.Done++
		r.Sent[outage]++
	}
	return nil
}
