package oncebox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/internal/ondemand"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// leaseInCall is short, because all calls wait for the buckets of an instance that was killed while it published.
const leaseInCall = 5 * time.Second

// asFunction is an alias, so that embedding it adds no exported field.
type asFunction = ondemand.Handle

// becomeFunction is what [ondemand.Take] does.
func (c *core) becomeFunction(replace ondemand.Replace) ondemand.Service {
	f := &function{core: c, needs: repair.NewJournal(c.db.roles, c.config.Logger)}
	c.add(func() (err error) {
		c.started, c.onDemand = true, true
		c.config.Relay.LeaseFor = cmp.Or(c.config.Relay.LeaseFor, leaseInCall)
		f.broker, err = replace(c.config.Broker)
		f.unfit = errors.Join(mistake.Within("Broker", err), c.needsProcess())
		return nil
	})
	return f
}

// needsProcess names the parts that would have to run between calls.
func (c *core) needsProcess() error {
	var wrong []error
	refuse := func(has bool, what string) {
		if has {
			wrong = append(wrong, fmt.Errorf("%s: nothing runs between the calls of a function: leave it to a service that runs", what))
		}
	}
	refuse(len(c.sagas) > 0, "AddSaga")
	refuse(len(c.workers) > 0, "Job or Go")
	refuse(len(c.routers) > 0, "Route")
	refuse(len(c.servers) > 0, "Serve")
	refuse(c.config.Listen != "", "Listen")
	refuse(c.hooks != nil, "a processor of package cqrs")
	return errors.Join(wrong...)
}

// function is an [ondemand.Service].
type function struct {
	*core
	broker broker.Broker
	unfit  error
	needs  *repair.Journal
	// appended has a value if messages were committed in this call. It is nil without a relay. It also keeps the store from
	// warning between calls that no relay is alive.
	appended <-chan struct{}
	// When it last renewed its contracts and looked at needs: by the wall clock, which goes on while a process is frozen.
	renewed, looked time.Time
	// restored is up to when the store was distrusted at the start.
	restored time.Time
}

func (f *function) Logger() *slog.Logger { return f.config.Logger }

func (f *function) Call(ctx context.Context, deliver func(context.Context) error) error {
	defer f.rest(ctx)
	return f.call(ctx, metered.WithMessages, deliver)
}

func (f *function) call(ctx context.Context, kind metered.Work, deliver func(context.Context) error) error {
	ctx = scope{of: f.core}.in(ctx)
	f.stopAfterRestore(ctx)
	r, err := f.start(ctx)
	if err != nil {
		return fmt.Errorf("the service can't start:\n%w", err)
	}
	if len(r.wired) > 0 && f.isDue() {
		f.renewed = time.Now().Round(0)
		renewing, cancel := shareOf(ctx, 0.25)
		r.contracts.RenewOnce(renewing)
		cancel()
	}
	work := func(ctx context.Context) error {
		defer f.noteFirsts(ctx, r)
		defer f.wakeRelays(ctx)
		return deliver(ctx)
	}
	if r.relay == nil {
		return work(ctx)
	}
	return metered.RunAround(ctx, r.relay, kind, work)
}

// isDue reports whether the function has not looked at its store's contracts for a while.
func (f *function) isDue() bool { return time.Since(f.renewed) >= contract.RenewEvery }

// stopAfterRestore has the next start read the state of a restore. A service is stopped for one, and a frozen instance can't be.
func (f *function) stopAfterRestore(ctx context.Context) {
	r := f.running.Load()
	if r == nil || len(r.wired) > 0 && !f.isDue() {
		return
	}
	ctx, cancel := shareOf(ctx, 0.25)
	defer cancel()
	if state, err := servicestate.LoadRestore(ctx, f.db.roles); err == nil && !state.Until.Equal(f.restored) {
		f.running.Store(nil)
		if r.disconnect(); r.router != nil {
			_ = r.router.Close() // no handler runs
		}
	}
}

// idleInFunction is how many connections an instance keeps while it is frozen. Lambda may keep hundreds of instances.
const idleInFunction = 2

// rest closes the connections that a call has needed beyond those.
func (f *function) rest(ctx context.Context) {
	if pool := f.db.pool; pool != nil {
		closeIdle(ctx, pool, max(idleInFunction, int(pool.Config().MinConns)))
	}
	if r := f.running.Load(); r != nil && r.apart != nil {
		closeIdle(ctx, r.apart, 0)
	}
}

func closeIdle(ctx context.Context, pool *pgxpool.Pool, but int) {
	if int(pool.Stat().TotalConns()) <= but {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	for _, conn := range pool.AcquireAllIdle(ctx) {
		if int(pool.Stat().TotalConns()) <= but {
			conn.Release()
		} else {
			_ = conn.Hijack().Close(ctx) // it is closed in any case
		}
	}
}

// noteFirsts tells the contracts of types whose first message has come in this call.
func (f *function) noteFirsts(ctx context.Context, r *run) {
	select {
	case <-f.firsts:
		ctx, cancel := shareOf(ctx, 0.25)
		defer cancel()
		r.contracts.NoteTypes(ctx)
	default:
	}
}

// wakeRelays does at once what Postgres's store would do after the call.
func (f *function) wakeRelays(ctx context.Context) {
	if st := f.db.roles.Waking; st != nil && (f.appended == nil || len(f.appended) > 0) {
		ctx, cancel := shareOf(ctx, 0.25)
		defer cancel()
		_ = st.WakeNow(ctx) // they poll
	}
	if len(f.appended) > 0 {
		<-f.appended
	}
}

func (f *function) Tend(ctx context.Context) error {
	defer f.rest(ctx)
	if err := f.call(ctx, metered.Scheduled, func(context.Context) error { return nil }); err != nil {
		return err
	}
	r := f.running.Load()
	if r.relay != nil {
		noting, cancel := shareOf(ctx, 0.25)
		if err := destination.NoteCall(noting, f.db.roles); err != nil {
			f.config.Logger.DebugContext(ctx, "the scheduled call can't be recorded", "error", err)
		}
		cancel()
	}
	if f.config.LookEvery >= 0 && time.Since(f.looked) >= f.config.LookEvery {
		f.looked = time.Now().Round(0)
		looking, cancel := shareOf(ctx, 0.25)
		r.lookOnce(looking, f.needs)
		cancel()
	}
	unsent := r.forwardRedriven(ctx)
	if r.sweeper == nil {
		return unsent
	}
	ctx, cancel := shareOf(ctx, 0.5)
	defer cancel()
	if _, err := r.sweeper.Once(ctx); ctx.Err() == nil { // otherwise the next call goes on
		return errors.Join(unsent, err)
	}
	return unsent
}

// shareOf returns a context that has a part of the time that is left to ctx.
func shareOf(ctx context.Context, part float64) (context.Context, context.CancelFunc) {
	if at, has := ctx.Deadline(); has {
		return context.WithTimeout(ctx, time.Duration(part*float64(time.Until(at))))
	}
	return context.WithCancel(ctx)
}

// start does once what Run does before the first message. The goroutines of its router only wait for deliveries.
func (f *function) start(ctx context.Context) (*run, error) {
	if r := f.running.Load(); r != nil || f.unfit != nil {
		return r, f.unfit
	}
	lasting := scope{of: f.core}.in(context.Background())
	ctx, cancel := shareOf(ctx, 0.9) // an error says more than a timeout
	defer cancel()
	r := &run{core: f.core, source: f.broker}
	err := r.start(ctx, ctx, nil)
	if err == nil {
		var state servicestate.Restore
		state, err = servicestate.LoadRestore(ctx, f.db.roles)
		f.restored = state.Until
	}
	if err != nil {
		r.disconnect()
		return nil, err
	}
	if r.router != nil {
		r.runRouter(lasting)
	}
	if st := f.db.roles.Outbox; st != nil && r.relay != nil && f.appended == nil {
		f.appended, _ = st.Appended() // for as long as the process lives
	}
	f.renewed = time.Now().Round(0)
	f.running.Store(r)
	r.config.Logger.InfoContext(ctx, "service has started", r.summary()...)
	return r, nil
}

// forwardRedriven publishes the letters that were redriven through the database, where a function would never run them.
// A store takes that route for a while after a service has become a function; see [store.Deferring].
func (r *run) forwardRedriven(ctx context.Context) error {
	st := r.db.roles
	if st.Deferring == nil || st.DeferralReader == nil || len(r.wired) == 0 {
		return nil
	}
	ctx, cancel := shareOf(ctx, 0.5)
	defer cancel()
	all, err := st.DeferralReader.Deferrals(ctx)
	err = mistake.Within("database", err)
	for _, one := range r.wired {
		if slices.ContainsFunc(all, func(of store.Deferrals) bool { return of.Consumer == one.name && of.Messages > 0 }) {
			of := store.Retrier{Consumer: store.Consumer{Name: one.name, Retention: one.retention()}, Topic: one.topic}
			err = errors.Join(err, mistake.Within(mistake.Consumer(one.name), mistake.Within("publish redriven letters", r.forward(ctx, st.Deferring, of))))
		}
	}
	return err
}

// forward stops at a message that needs a service: it has failed there, has held its key, or may be too old to run.
func (r *run) forward(ctx context.Context, st store.Deferring, of store.Retrier) error {
	sink, err := r.broker.Sink(ctx)
	if err != nil {
		return err
	}
	for {
		taken, _, err := st.TakeDeferred(ctx, of, 1, leaseInCall)
		if err != nil || len(taken) == 0 {
			return err
		}
		due := taken[0]
		if !due.Redriven || due.Metadata[headers.Redrive] == "" || due.Unreadable != nil || !due.Stamp.IsZero() {
			return errors.Join(due.Unreadable, st.ReturnDeferred(ctx, due, 0))
		}
		if err := publishRedriven(ctx, sink, due); err != nil {
			return errors.Join(err, st.ReturnDeferred(ctx, due, 0))
		}
		if err := st.FinishDeferred(ctx, due); err != nil {
			return err
		}
	}
}

// publishRedriven sends the copy that a redrive through the outbox would have sent.
func publishRedriven(ctx context.Context, sink outbox.Sink, due store.Due) error {
	sent, err := store.RedriveOrder{}.Message(store.StoredLetter{LastAt: due.At, DeadLetter: store.DeadLetter{
		Consumer: due.Consumer, ClaimID: due.ClaimID, Topic: due.Topic, MessageID: due.MessageID, Metadata: due.Metadata, Payload: due.Payload,
	}}, 0)
	if err != nil {
		return err
	}
	delete(sent.Headers, headers.Tenant)
	delete(sent.Headers, headers.Cause)
	sent.ID, sent.Key = headers.Restored(sent.ID, sent.Key, sent.Headers)
	return errors.Join(sink.Publish(ctx, outbox.Page{Messages: []store.Outgoing{{Message: sent}}})...)
}
