package deployment

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// A process checks each incarnation of its store before anything runs there. Package restore has the argument.

const (
	// serverEvery is how often a process asks which server it has, and verdictEvery how often during a check or an outage.
	serverEvery, verdictEvery = servicestate.AnswerWithin - time.Second, 250 * time.Millisecond
)

// server is what a process knows of its store's server. Only one goroutine uses it at a time.
type server struct {
	// on is the admitted incarnation. It is zero if the process checks none.
	on     servicestate.Incarnation
	answer servicestate.Answer
	// isNew means that on may lack what another has had.
	isNew  bool
	state  servicestate.Restore // the last that was read
	listed time.Time            // when the process has last said that it runs
}

// MeetServer is for the start of a service that runs. Call it before anything else is saved, and [Deployment.LeaveServer] at the end.
func (r *Deployment) MeetServer(ctx context.Context) error {
	if r.Store.Fence == nil {
		return nil
	}
	r.server.answer.Process = rand.Text()[:8]
	for _, consumer := range r.Consumers {
		if r.brokerOf(consumer).Positioned != nil {
			r.server.answer.Rereads = append(r.server.answer.Rereads, consumer.Name)
		}
	}
	return servicestate.UnlessUnprepared(r.followServer(ctx, r.Store, func() {}))
}

// followServer asks for the store's incarnation, and admits a new one after a call of beforeChange.
func (r *Deployment) followServer(ctx context.Context, st *roles.Store, beforeChange func()) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	home, err := st.Housed.Home(ctx)
	s, on := &r.server, servicestate.ParseHome(home)
	switch {
	case on.ID() == "" && s.on.ID() == "" && !errors.Is(err, store.ErrUnavailable): // a managed server may not tell
		return nil
	case on.ID() == "":
		return cmp.Or(err, errUnchecked)
	case on.ID() != s.on.ID():
		beforeChange()
		return r.admit(ctx, st, on)
	case on.IsSynchronous != s.on.IsSynchronous || time.Since(s.listed) >= contract.RenewEvery:
		if servicestate.SetRunning(ctx, st, on, s.answer.Process, r.StoreNow(), true) == nil { // or the next call tries again
			s.on, s.listed = on, time.Now()
		}
	}
	return nil
}

// admit stops the consumers, answers the check, and only then lets transactions run on the incarnation.
func (r *Deployment) admit(ctx context.Context, st *roles.Store, on servicestate.Incarnation) error {
	s, fence := &r.server, r.Store.Fence
	for _, consumer := range r.Consumers {
		consumer.revoke(r.brokerOf(consumer).Log != nil)
	}
	now, err := st.Clock.Now(ctx)
	if err != nil {
		return err
	}
	r.ahead.Store(int64(time.Until(now)))
	s.answer.IsUnsure = fence.IsUnsure()
	if s.answer.LacksCommit, err = fence.LacksCommit(ctx, on.Started); err != nil {
		return err
	}
	state, hasProven, err := servicestate.AnswerCheck(ctx, st, on, s.answer, now)
	if err == nil {
		r.tellLoss(ctx, hasProven)
		err = servicestate.SetRunning(ctx, st, on, s.answer.Process, now, true)
	}
	if err != nil {
		return err
	}
	s.isNew = s.on.ID() != "" || state.Check.IsOpen() || state.Lost && state.Open
	s.on, s.listed, s.answer.Used = on, time.Now(), append(s.answer.Used, on.ID())
	s.state, s.answer.Restored = state, state.Until
	if s.answer.LacksCommit {
		fence.Forget()
	}
	fence.Outdate()
	fence.Admit(on.Started)
	return nil
}

func (r *Deployment) tellLoss(ctx context.Context, isNews bool) {
	if isNews {
		r.Logger.ErrorContext(ctx, "the database has lost writes: acked messages are handled again, and payments are held as after a restore",
			"next", repair.Name(repair.DryRun{Of: repair.EndRestore{}}))
	}
}

// WatchServer deals with each change of the store's server, until ctx ends. notice looks for the signs of a restore.
func (r *Deployment) WatchServer(ctx context.Context, notice func(context.Context)) {
	s, st := &r.server, cmp.Or(r.Apart, r.Store)
	if s.on.ID() == "" {
		return
	}
	stopChecks, isRevoked := func() {}, false
	defer func() { stopChecks() }()
	for pause := verdictEvery; deadline.SleepOr(ctx, pause, r.Store.Fence.Refusals); deadline.Sleep(ctx, lookGap) {
		former := s.on
		err := r.followServer(ctx, st, func() { stopChecks(); isRevoked = true })
		if !former.IsIn(s.on) {
			notice(ctx)
		}
		if err == nil && isRevoked {
			_, stopChecks = r.startChecks(ctx)
			isRevoked = false
		}
		if err == nil {
			err = r.seekVerdict(ctx, st)
		}
		if pause = serverEvery; err != nil || s.state.Check.IsOpen() { // the consumers report an outage
			pause = verdictEvery
		}
	}
}

// startChecks runs [Deployment.checkConsumers] until stop is called.
func (r *Deployment) startChecks(ctx context.Context) (ended <-chan struct{}, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done, on, isNew := make(chan struct{}), r.server.on, r.server.isNew
	go func() {
		defer close(done)
		r.checkConsumers(ctx, on, isNew)
	}()
	return done, func() { cancel(); <-done }
}

// checkAtStart returns when all consumers are checked, and begins again if the server changes meanwhile.
func (r *Deployment) checkAtStart(ctx context.Context) error {
	if r.server.on.ID() == "" {
		return nil
	}
	ended, stop := r.startChecks(ctx)
	for deadline.SleepOr(ctx, time.Second, ended) && !bell.Closed(ended) {
		if r.followServer(ctx, r.Store, func() { stop(); ended = nil }) == nil && ended == nil {
			ended, stop = r.startChecks(ctx)
		}
	}
	stop()
	return ctx.Err()
}

// seekVerdict follows the state of the restore, and does this process's part to conclude an open check.
func (r *Deployment) seekVerdict(ctx context.Context, st *roles.Store) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	s := &r.server
	var reread []string
	if s.state.Check.IsOpen() {
		r.look(ctx, st, forCheck, reading{}, slices.DeleteFunc(slices.Clone(r.Consumers), func(c *Consumer) bool { return c.Recheck.Load() == nil })...)
		for _, consumer := range r.Consumers {
			if consumer.checkedOn.Load() != nil && (consumer.Recheck.Load() == nil || consumer.Gate.IsClosed()) {
				reread = append(reread, consumer.Name)
			}
		}
	}
	state, isSign, err := servicestate.ConcludeCheck(ctx, st, s.on, reread, r.StoreNow())
	if err != nil {
		return err
	}
	if isSign {
		r.TellSign(ctx, state.Sign)
	}
	if state.Holds() != s.state.Holds() || !state.Until.Equal(s.state.Until) {
		r.Store.Fence.Outdate()
	}
	s.state, s.answer.Restored = state, restore.Later(s.answer.Restored, state.Until)
	return nil
}

// TellSign logs the sign of a restore that nobody has begun.
func (r *Deployment) TellSign(ctx context.Context, sign string) {
	r.Logger.ErrorContext(ctx, "the database seems to have gone back, and no restore was begun: payments, jobs, delayed messages and timeouts wait for an operator", "sign", sign,
		"next", "stop the services, and run "+repair.Mention(repair.BeginRestore{})+"; if nothing was lost, run "+repair.Mention(repair.EndRestore{}))
}

// LeaveServer says that the store has all commits of this process. If that fails, the process counts as killed.
func (r *Deployment) LeaveServer(ctx context.Context) {
	if s := &r.server; s.on.ID() != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), noticeWithin)
		defer cancel()
		_ = servicestate.SetRunning(ctx, cmp.Or(r.Apart, r.Store), s.on, s.answer.Process, r.StoreNow(), false)
		r.Store.Fence.Lift()
	}
}
