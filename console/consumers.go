package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// subscriber is a consumer with its pause.
type subscriber struct {
	Flow flow
	// Since is when it was paused, or zero. Outlook says when its broker drops messages.
	Since   time.Time
	Outlook string
	// Refusal says why a service's consumer can't be paused.
	Refusal error
	Offers  []offer
}

// consumers lists all consumers, paused ones first.
func (v *visit) consumers(ctx context.Context) error {
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	var paused, others []subscriber
	for _, one := range l.Flows {
		if row := v.subscriber(l, one); row.Since.IsZero() {
			others = append(others, row)
		} else {
			paused = append(paused, row)
		}
	}
	title := headline(int64(len(l.Flows)), "consumer")
	if len(paused) > 0 {
		title = headline(int64(len(paused)), "paused consumer") + ", of " + number(len(l.Flows))
	}
	return v.show(ctx, "subscribers", page{Title: title, Commands: []string{v.command("consumers")}, Body: append(paused, others...)})
}

func (v *visit) subscriber(l look, of flow) subscriber {
	one, name, signed := subscriber{Flow: of}, of.Name, l.contracts[of.Name]
	if own, is := l.pauses[name]; is {
		one.Since, one.Outlook = own.Since, outlookOf(own, l.Now)
		one.Offers = []offer{v.offer(offer{
			Action: Pause, Label: "Resume " + name, Then: afterResume, Commands: []string{v.order(repair.ResumeConsumer{Consumer: name})},
			Fields: map[string]string{"consumer": name, "since": exact(own.Since)},
		})}
		return one
	}
	if signed == nil || v.roles.Lifecycle == nil {
		return one
	}
	switch err := servicestate.MayPause(signed, l.Now); {
	case errors.Is(err, servicestate.ErrDeaf):
		one.Refusal = err
	case err == nil:
		one.Offers = []offer{v.offer(offer{
			Action: Pause, Label: "Pause " + name, Commands: []string{v.order(repair.PauseConsumer{Consumer: name})},
			Then:   afterPause + " If you pause it now, " + outlookOf(triage.Facts{Whole: l.Overview, Standings: l.standings}.PauseOf(name, signed, l.Now), l.Now) + ".",
			Fields: map[string]string{"consumer": name},
		})}
	}
	return one
}

func outlookOf(pause triage.Pause, now time.Time) string {
	if sagas := pause.ForSagas(now); sagas != "" {
		return pause.Outlook(now) + "; " + sagas
	}
	return pause.Outlook(now)
}

const (
	afterPause  = "After 5 seconds no handler of it starts, in any process. Running handlers finish. Messages and retries wait in order, and use up no attempt."
	afterResume = "Within 5 seconds its processes go on where they have stopped."
)

// pauseOrResume ends the pause that the page has shown, or begins one if it has shown none.
func (v *visit) pauseOrResume(ctx context.Context) error {
	f := &v.form
	name, by, shown := f.Get("consumer"), v.ordered(), f.instant("since")
	f.check("consumer", name != "")
	if err := cmp.Or(v.need("pause"), f.err); err != nil {
		return err
	}
	state, err := servicestate.ReadLifecycle(ctx, v.roles)
	if err != nil {
		return err
	}
	if !state.Paused[name].Equal(shown) {
		return errChanged
	}
	if shown.IsZero() {
		return v.pause(ctx, repair.PauseConsumer{Order: by, Consumer: name})
	}
	return v.start(ctx, &run{Noun: "consumer", Done: "resumed", Note: afterResume, action: Pause, total: 1, change: func(ctx context.Context, _ int) error {
		return requireChange(repair.ResumeConsumer{Order: by, Consumer: name}.Do(ctx, v.roles))
	}})
}

// pause shows a refusal at once, which a run could only count.
func (v *visit) pause(ctx context.Context, action repair.PauseConsumer) error {
	whole, err := v.store.Overview(ctx)
	if err != nil {
		return err
	}
	signed, err := servicestate.ContractOf(ctx, v.roles.Lifecycle, action.Consumer)
	if err != nil {
		return err
	}
	if err := servicestate.MayPause(signed, whole.Now); err != nil {
		return refusal{http.StatusConflict, "It can't be paused: " + err.Error() + "."}
	}
	return v.start(ctx, &run{Noun: "consumer", Done: "paused", Note: afterPause, action: Pause, total: 1, change: func(ctx context.Context, _ int) error {
		result, err := action.Do(ctx, v.roles)
		return requireChange(result.Changed, err)
	}})
}

// requireChange returns [store.ErrChanged] if another operator was faster.
func requireChange(changed bool, err error) error {
	if err == nil && !changed {
		return store.ErrChanged
	}
	return err
}
