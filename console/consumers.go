package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/contract/note"
	"github.com/oncebox/oncebox/internal/lifecycle"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// subscriber is a consumer for which a service subscribes.
type subscriber struct {
	Name, Topic string
	// Since is when it was paused, or zero. Outlook says when its broker drops messages.
	Since   time.Time
	Outlook string
	// Refusal says why it can't be paused, if there is no offer.
	Refusal error
	Offers  []offer
}

// consumers lists the consumers of services, paused ones first.
func (v *visit) consumers(ctx context.Context) error {
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	all, err := note.Consumers(ctx, v.roles.Lifecycle)
	if err != nil && !errors.Is(err, store.ErrNoTables) {
		return err
	}
	var paused, others []subscriber
	for _, stored := range all {
		var signed contract.Contract
		if err := json.Unmarshal(stored.Terms, &signed); err != nil {
			return fmt.Errorf("read the contract of %q: %w", stored.Consumer, err)
		}
		switch one := v.subscriber(l, stored.Consumer, &signed); {
		case !one.Since.IsZero():
			paused = append(paused, one)
		case one.Refusal == nil, errors.Is(one.Refusal, lifecycle.ErrDeaf):
			others = append(others, one)
		}
	}
	return v.show(ctx, "subscribers", page{
		Title: headline(int64(len(paused)), "paused consumer"), Commands: []string{v.command("consumers")}, Body: append(paused, others...),
	})
}

func (v *visit) subscriber(l look, name string, signed *contract.Contract) subscriber {
	one := subscriber{Name: name}
	if last := signed.Last(); last != nil {
		one.Topic = last.Topic
	}
	if own, is := l.pauses[name]; is {
		one.Since, one.Outlook = own.Since, outlookOf(own, l.Now)
		one.Offers = []offer{v.offer(offer{
			Action: Pause, Label: "Resume " + name, Then: afterResume, Commands: []string{v.order(repair.ResumeConsumer{Consumer: name})},
			Fields: map[string]string{"consumer": name, "since": exact(own.Since)},
		})}
	} else if one.Refusal = lifecycle.MayPause(signed, l.Now); one.Refusal == nil {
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
	afterPause  = "After 5 seconds no handler of it starts, in any process. Running handlers finish."
	afterResume = "Within 5 seconds its processes go on where they have stopped."
)

// pauseOrResume ends the pause that the page has shown, or begins one if it has shown none.
func (v *visit) pauseOrResume(ctx context.Context) error {
	f := &v.form
	name, by, shown := f.Get("consumer"), v.ordered(), f.instant("since")
	f.check("consumer", name != "")
	if f.err != nil {
		return f.err
	}
	state, err := lifecycle.Read(ctx, v.roles.Lifecycle)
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
	signed, err := lifecycle.ContractOf(ctx, v.roles.Lifecycle, action.Consumer)
	if err != nil {
		return err
	}
	if err := lifecycle.MayPause(signed, whole.Now); err != nil {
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
