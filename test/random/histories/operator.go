package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

const who, why = "operator", "the story says so"

// letters returns the dead letters in the order of `oncebox dead redrive`.
func (l *life) letters(ctx context.Context) ([]store.StoredLetter, error) {
	all, err := l.operator.ListLetters(ctx, store.LetterQuery{}, 1000)
	if slices.Reverse(all); err != nil || len(all) < 2 {
		return all, err
	}
	forecasts, err := l.operator.Forecast(ctx, all)
	triage.SortForRedrive(forecasts)
	for i, forecast := range forecasts {
		all[i] = forecast.Letter
	}
	return all, err
}

func orderFor(letter store.StoredLetter) store.LetterOrder {
	return store.LetterOrder{Letter: letter.ID, Who: who, Why: why}
}

func (l *life) redrive(ctx context.Context, s step) error {
	chosen, err := l.letters(ctx)
	if err != nil || len(chosen) == 0 {
		return err
	}
	switch s.Name {
	case "one":
		chosen = chosen[:1]
	case "invalid":
		chosen = slices.DeleteFunc(chosen, func(one store.StoredLetter) bool { return one.Class != dedup.ClassInvalidKey })
	}
	if err := l.repeat(ctx, chosen); err != nil {
		return err
	}
	for _, one := range chosen {
		_, err := l.operator.Redrive(ctx, store.RedriveOrder{LetterOrder: orderFor(one)})
		if err != nil && !errors.Is(err, store.ErrClaimTaken) && !errors.Is(err, store.ErrKeyTaken) && !errors.Is(err, store.ErrNoLetter) {
			return err
		}
		fmt.Fprintln(&l.log, "redrive of", one.MessageID, "returns", err)
	}
	if anyHas(l.started, "no-defer") || anyHas(l.started, "renamed") {
		if err := l.bed.relay(ctx); err != nil {
			return err
		}
	}
	return l.read(ctx, step{})
}

// repeat lets the calls of those letters be repeated whose outcomes are unknown. If it is too late for that, the operator
// finds that they have had no effect.
func (l *life) repeat(ctx context.Context, letters []store.StoredLetter) error {
	if !l.uses.Has("leases") {
		return nil
	}
	unknown, err := l.operator.Unresolved(ctx, l.latest().consumer(), 0, 0, 1000)
	for _, one := range unknown {
		if err != nil || !slices.ContainsFunc(letters, func(letter store.StoredLetter) bool { return letter.ClaimID == one.ClaimID }) {
			continue
		}
		order := store.Resolution{ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation, Verb: store.ResolveRepeated, Who: who, Why: why}
		if err = l.operator.Resolve(ctx, order, nil); errors.Is(err, store.ErrNotRepeatable) {
			order.Verb = store.ResolveReopened
			err = l.operator.Resolve(ctx, order, nil)
		}
	}
	return err
}

func (l *life) drop(ctx context.Context, s step) error {
	all, err := l.letters(ctx)
	i := slices.IndexFunc(all, func(one store.StoredLetter) bool { return one.MessageID == s.Name })
	if err != nil || i < 0 {
		return err
	}
	if err := l.operator.DropLetter(ctx, orderFor(all[i])); err != nil {
		return err
	}
	l.removed[l.find(s.Name).intent] = true
	return l.settle(ctx)
}

// erase does what `oncebox erase --drop` does with the places in which messages wait.
func (l *life) erase(ctx context.Context, s step) error {
	for _, place := range []string{"inbox_deferred", "dead_letter"} {
		var orders []store.ErasureOrder
		_, err := l.operator.Search(ctx, place, nil, func(piece store.Content) { // one chunk has all of a history
			for _, field := range piece.Fields {
				if bytes.Contains(field.Value, []byte(refOf(s.Name))) && (piece.Stays == "" || piece.Stays == store.StaysUndelivered) {
					orders = append(orders, store.ErasureOrder{Place: place, Key: slices.Clone(piece.Key), Fields: map[string]string{field.Name: ""}, Who: who, Why: why})
				}
			}
		})
		if err != nil {
			return err
		}
		for _, one := range orders {
			erased, err := l.operator.Erase(ctx, one)
			if err != nil {
				return err
			}
			if erased {
				l.removed[l.find(s.Name).intent] = true
			}
		}
	}
	return l.settle(ctx)
}

// forestall compensates an intent, as the latest deployment would.
func (l *life) forestall(ctx context.Context, s step) error {
	m, p := l.find(s.Name), l.latest()
	if m == nil || !p.handles(m.kind()) || l.forestalled[m.intent] != nil {
		return nil
	}
	never, err := p.forestall(ctx, &sent{intent: m.intent, uuid: m.uuid})
	if err != nil && !errors.Is(err, consumer.ErrBusy) {
		return err
	}
	if never {
		l.forestalled[m.intent] = p.deployment
	}
	return l.settle(ctx)
}

func (p *process) forestall(ctx context.Context, m *sent) (never bool, _ error) {
	wired, err := rehearsal.ConsumerOf(p.service, p.consumer())
	if err != nil {
		return false, err
	}
	key, err := wired.Config.Key.Key(m.message())
	if err != nil {
		return false, err
	}
	if wired.Leased {
		paying, err := consumer.NewLeased(p.service.Store(), wired.Config)
		if err != nil {
			return false, err
		}
		return paying.Forestall(ctx, key)
	}
	booking, err := consumer.New(p.service.Store(), wired.Config.Config)
	if err != nil {
		return false, err
	}
	undoing, err := consumer.New(p.service.Store(), consumer.Config{Name: "undoing", Key: consumer.NoMessages(), Logger: silent})
	if err != nil {
		return false, err
	}
	_, err = undoing.Do(ctx, key, func(ctx context.Context) (err error) {
		never, err = booking.Forestall(ctx, key)
		return err
	})
	return never && err == nil, err
}

// finish shows that what was kept can be run. It fixes all bugs, deploys the handlers that are missing, and works off the
// letters until that changes nothing.
func (l *life) finish(ctx context.Context, s step) error {
	if err := errors.Join(l.fix(ctx, s), l.read(ctx, step{})); err != nil || len(l.before.waiting) == 0 {
		return err
	}
	last := l.latest().words
	if anyHas(l.started, "keys-may-change") { // a type may return whose keys were made otherwise
		last = last.With("keys-may-change")
	}
	for _, m := range l.messages {
		if _, waits := l.before.waiting[m.uuid]; waits && m.kind() != foreign && !l.latest().understands(m) {
			last = last.Without("ignore-frozen").With(frozen, creditedV2, "aliases")
		}
	}
	if len(l.running) > 1 || len(last.Without(l.latest().words...)) > 0 {
		if err := l.deploy(ctx, &deployment{"Z", last}, true); err != nil {
			return err
		}
	}
	for range 2 * len(l.messages) {
		before := l.before.waiting
		if err := l.redrive(ctx, step{}); err != nil {
			return err
		}
		for _, m := range l.messages {
			if l.before.waiting[m.uuid].Letter && before[m.uuid].Letter && l.needless(m) {
				if err := l.drop(ctx, step{Name: m.uuid}); err != nil {
					return err
				}
			}
		}
		if maps.Equal(before, l.before.waiting) {
			break
		}
	}
	return l.lookAtTheEnd()
}
