package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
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
	all, err := v.roles.Lifecycle.Contracts(ctx)
	if err != nil && !errors.Is(err, store.ErrNoTables) {
		return err
	}
	var paused, others []subscriber
	for _, stored := range all {
		if strings.HasPrefix(stored.Consumer, " ") { // a record of the whole store
			continue
		}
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
		one.Since, one.Outlook = own.Since, own.Outlook(l.Now)
		one.Offers = []offer{v.offer(offer{
			Action: Pause, Label: "Resume " + name, Then: afterResume, Commands: []string{v.order(repair.ResumeConsumer{Consumer: name})},
			Fields: map[string]string{"consumer": name, "since": exact(own.Since)},
		})}
	} else if one.Refusal = lifecycle.MayPause(signed, l.Now); one.Refusal == nil {
		one.Offers = []offer{v.offer(offer{
			Action: Pause, Label: "Pause " + name, Commands: []string{v.order(repair.PauseConsumer{Consumer: name})},
			Then:   afterPause + " If you pause it now, " + triage.PauseOf(name, signed, l.Overview, l.Now).Outlook(l.Now) + ".",
			Fields: map[string]string{"consumer": name},
		})}
	}
	return one
}

const (
	afterPause  = "After 5 seconds no handler of it starts, in any process. Running handlers finish."
	afterResume = "Within 5 seconds its processes go on where they have stopped."
)

// pauseOrResume ends the pause that the page has shown, or begins one if it has shown none.
func (v *visit) pauseOrResume(ctx context.Context) error {
	f, st := &v.form, v.roles.Lifecycle
	order, shown := lifecycle.Order{Consumer: f.Get("consumer"), Who: v.who, Why: f.why()}, f.instant("since")
	if f.check("consumer", order.Consumer != ""); f.err != nil {
		return f.err
	}
	state, err := lifecycle.Read(ctx, st)
	if err != nil {
		return err
	}
	if !state.Paused[order.Consumer].Equal(shown) {
		return errChanged
	}
	whole, err := v.store.Overview(ctx)
	if err != nil {
		return err
	}
	order.Now = whole.Now
	do, done, note := lifecycle.Resume, "resumed", afterResume
	if shown.IsZero() {
		signed, err := lifecycle.ContractOf(ctx, st, order.Consumer)
		if err != nil {
			return err
		}
		if err := lifecycle.MayPause(signed, order.Now); err != nil {
			return refusal{http.StatusConflict, "It can't be paused: " + err.Error() + "."}
		}
		do, done, note = lifecycle.Pause, "paused", afterPause
	}
	return v.start(ctx, &run{Noun: "consumer", Done: done, Note: note, action: Pause, total: 1, change: func(ctx context.Context, _ int) error {
		changed, err := do(ctx, v.roles, order)
		if err == nil && !changed {
			return store.ErrChanged
		}
		return err
	}})
}
