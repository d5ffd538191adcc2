package oncebox

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/msgtype"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// A backend need not have every tier of package store. What a service would need of the others is refused here.

// lack is the error for what a store can't do. It wraps [errors.ErrUnsupported].
type lack struct{ what, instead string }

func (l lack) Error() string { return fmt.Sprintf("the store has no %s: %s", l.what, l.instead) }
func (lack) Unwrap() error   { return errors.ErrUnsupported }

var (
	errNoSagas    = lack{"sagas (store.Sagas)", "use a store that has them"}
	errNoVersions = lack{"versions (store.Versioned)", "compare them in the handler"}
	errNoOutbox   = lack{"outbox (store.Outbox)", "send the message in a leased handler, or use a store that has one"}
	// A deferred message is the only copy, so a service must see it before it changes how a consumer reads.
	errNoDeferralReader = lack{"way to show what it has deferred (store.DeferralReader)", "add that role, or hide store.Deferring"}
)

func noTransactions(instead string) error {
	return lack{"transactions (store.NoTransactions)", instead + ", or use a store that has them"}
}

// lackForSagas returns what a store lacks to run sagas or to answer their commands, or nil.
func lackForSagas(st *roles.Store) error {
	switch {
	case st.Sagas == nil:
		return errNoSagas
	case st.Appender == nil:
		return lack{"way to send the commands and answers of sagas (store.Appender)", "use a store that has an outbox"}
	}
	return nil
}

// warnOfBackend logs what the service can neither promise nor refuse on a program's own backend, since the program may be right.
func (r *run) warnOfBackend(ctx context.Context) {
	st := r.db.roles
	if st.Appender == nil {
		return
	}
	if st.Outbox == nil && !r.config.NoRelay {
		r.config.Logger.WarnContext(ctx, "store lacks a role, and what it promises is off", "missing", "store.Outbox",
			"risk", "messages are stored, and this service does not publish them", "next", "if something else publishes them, set NoRelay")
	}
	ours := strings.HasPrefix(msgtype.Base(reflect.TypeOf(st.Appender)).PkgPath(), reflect.TypeFor[store.Message]().PkgPath()+"/")
	for _, one := range r.wired {
		if !ours && one.settings.Rebuilds != "" && !one.settings.Republish {
			r.config.Logger.WarnContext(ctx, "a rebuild can't drop what its handler passes straight to this backend", "consumer", one.name,
				"risk", "such events are published again", "next", "nothing if the handler sends only by the packages oncebox, outbox and saga")
		}
	}
}

// unmet returns what a consumer asks for, and the store lacks.
func (w *wired) unmet(st *roles.Store) error {
	var wrong []error
	set := w.settings
	switch transactional := w.recovery == nil; {
	case transactional && st.NoTransactions:
		wrong = append(wrong, mistake.Within("Handle", noTransactions("add the handler with HandleLeased")))
	case w.books() && st.NoTransactions:
		wrong = append(wrong, mistake.Within("book", noTransactions("pass nil and write in call")))
	case transactional && set.Batch > 1 && st.Batches == nil:
		wrong = append(wrong, mistake.Within("Batch", lack{"batches (store.Batches)", "leave it at 1, and raise Concurrency"}))
	}
	if set.Version != nil && set.Mode != dedup.Observe && st.Versioned == nil {
		wrong = append(wrong, mistake.Within("Version", errNoVersions))
	}
	if set.Rebuilds != "" {
		wrong = append(wrong, mistake.Within("Rebuilds", w.mayRebuild(st)))
	}
	d := set.Defer
	switch asked := d.OnDead == consumer.HoldKey || d.After != 0 || d.Limit != 0 || d.Concurrency != 0 || d.PollEvery != 0; {
	case !asked || w.mayDefer:
	case w.statesOrder && d.OnDead == consumer.HoldKey:
		wrong = append(wrong, errors.New("Defer: it has an order, and neither a function nor a store without deferral can hold messages behind a dead letter, "+
			adviceWithoutHold))
	case st.Deferring != nil:
		wrong = append(wrong, errors.New("Defer: a function leaves failed messages with the broker, since nothing runs between its calls"))
	default:
		wrong = append(wrong, mistake.Within("Defer", lack{"deferral (store.Deferring)", "failed messages stay with the broker, so set only its OrderingKey"}))
	}
	return errors.Join(wrong...)
}

func (w *wired) mayRebuild(st *roles.Store) error {
	switch {
	case w.recovery != nil:
		return errors.New("a leased consumer would make its calls again")
	case w.takes() != messages || w.receives:
		return errors.New("the commands, answers and events of sagas must not be handled again")
	case w.settings.Mode == dedup.Observe:
		return errors.New("in observe mode, duplicates would take effect")
	case w.settings.Rebuilds == w.name:
		return errors.New("a rebuild needs a new name, and names the former one here")
	case st.Lifecycle == nil:
		return lack{"rebuilds (store.Lifecycle)", "use Postgres or MongoDB"}
	}
	return nil
}

// appenderOf returns the store's outbox, or one that refuses everything.
func appenderOf(st baseStore) store.Appender {
	if appender, is := st.(store.Appender); is {
		return appender
	}
	return noOutbox{}
}

type noOutbox struct{}

func (noOutbox) Append(context.Context, ...store.Message) error { return errNoOutbox }

// takeBack is [outbox.Cancel] with an error that says what to do.
func takeBack(ctx context.Context, from store.Appender, which outbox.Delayed) (int, error) {
	if _, can := from.(store.Canceler); !can {
		return 0, mistake.Within("cancel delayed messages", lack{"way to take messages back (store.Canceler)", "let their handler check whether they still apply"})
	}
	return outbox.Cancel(ctx, from, which)
}

// adviceWithoutHold ends the refusal of a consumer that has an order, and can't hold its keys.
const adviceWithoutHold = `so a redrive would put an old state over a new one: tag a field once:"version", or accept that by setting Defer.OnDead to consumer.ContinueKey`
