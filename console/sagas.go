package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

var sagaWords = map[repair.SagaVerb]verbWords{
	repair.RetrySaga:    {"Retry %s", "retried", "The step runs again now: with new provider keys if it had failed permanently, else with the same."},
	repair.TurnSagaBack: {"Turn %s back", "turned back", "What was done so far is compensated, the last step first."},
	repair.MarkStepDone: {"Mark the step of %s as done", "marked", "For what you have done by hand. If the step's command is still in the outbox, drop it there, or it is done twice."},
}

// halt groups instances with the same state and cause. Saga is the first.
type halt struct {
	store.Saga
	Instances []store.Saga
	Offers    []offer
	// NoChoice says why nothing is offered.
	NoChoice string
}

func (v *visit) halt(ctx context.Context, alike []store.Saga) (halt, error) {
	h := halt{Saga: alike[0], Instances: alike}
	if h.Status.Ended() {
		return h, nil
	}
	choices, err := saga.NewOperator(v.roles.Sagas).Choices(ctx, h.ID)
	switch {
	case errors.Is(err, store.ErrNoSagaRules):
		h.NoChoice = "The rules of this version are not stored. Start a runner of that version."
		return h, nil
	case err != nil:
		return h, err
	case choices.Now.Version != h.Version:
		h.NoChoice = "It has just moved on. Look again."
		return h, nil
	}
	var ids, revisions []string
	for _, one := range alike {
		ids, revisions = append(ids, one.ID.String()), append(revisions, fmt.Sprint(one.Version))
	}
	for _, choice := range repair.ForSagas(choices, alike...) {
		verb := choice.Action.(repair.DecideSagas).Verb
		words := sagaWords[verb]
		h.Offers = append(h.Offers, v.offer(offer{
			Action: DecideSaga, Label: fmt.Sprintf(words.label, plural(len(alike), "saga")), Then: words.then + " Leads to: " + triage.PlaceOf(verb.Choice(choices).State) + ".",
			Fields:   map[string]string{"verb": string(verb), "ids": strings.Join(ids, " "), "revisions": strings.Join(revisions, " ")},
			Commands: []string{v.order(choice.Action)},
		}))
	}
	return h, nil
}

// sagas shows a page of the parked instances of each saga, or of the live ones.
func (v *visit) sagas(ctx context.Context) error {
	name, skip, live := v.form.Get("name"), v.form.number("skip"), v.form.Get("set") == string(store.SagasLive)
	if v.form.check("skip", skip <= store.MaxCount); v.form.err != nil {
		return v.form.err
	}
	l, err := v.look(ctx)
	if err != nil {
		return err
	}
	body := struct {
		Halts []halt
		More  []tab
		Live  bool
	}{Live: live}
	set, title, command := store.SagasParked, headline(l.counts[triage.ParkedSagas], "parked saga"), "saga list"
	if live {
		set, title, command = store.SagasLive, "Sagas in progress", "saga list --live"
	}
	for _, one := range l.Consumers {
		if one.Parked+one.Sagas == 0 || name != "" && name != one.Name {
			continue
		}
		listed, err := v.roles.Sagas.ListSagas(ctx, one.Name, set, int(skip), pageSize+1)
		if err != nil {
			return err
		}
		if len(listed) > pageSize {
			listed = listed[:pageSize]
			body.More = append(body.More, tab{Name: one.Name, Link: link("sagas", "name", one.Name, "set", string(set), "skip", fmt.Sprint(skip+pageSize))})
		}
		for _, alike := range groups(listed, func(s store.Saga) string {
			s.Attempts = 0
			return fmt.Sprint(s.Definition, s.SagaState, triage.Pattern(s.Reason))
		}) {
			h, err := v.halt(ctx, alike)
			if err != nil {
				return err
			}
			body.Halts = append(body.Halts, h)
		}
	}
	if len(body.Halts) == 0 && (skip > 0 || name != "") { // an empty page would say that all is well
		return v.redirect(link("sagas", "set", string(set)))
	}
	return v.show(ctx, "sagas", page{Title: title, Commands: []string{v.command(flags(command)...)}, Body: body})
}

// saga is the page of one instance.
func (v *visit) saga(ctx context.Context) error {
	id := v.form.id("id")
	if v.form.err != nil {
		return v.form.err
	}
	found, err := v.findSaga(ctx, id)
	if err != nil {
		return err
	}
	var body struct {
		Halt   halt
		Log    []store.SagaEntry
		Hidden *hidden
	}
	if body.Halt, err = v.halt(ctx, []store.Saga{found}); err != nil {
		return err
	}
	if body.Log, err = v.roles.Sagas.SagaLog(ctx, id, pageSize); err != nil {
		return err
	}
	what, texts := store.Reveal{Consumer: found.Name, ClaimID: id, Why: "data and error"}, []secret{{"Data", readable(found.Data, found.Unreadable)}, {"Last error", found.Reason}}
	if body.Hidden, err = v.hide(ctx, "saga", id.String(), v.command("saga", "show", id.String(), "--data"), what, texts); err != nil {
		return err
	}
	return v.show(ctx, "saga", page{Title: found.Name + ": " + triage.PlaceOf(found.SagaState), Commands: []string{v.command("saga", "show", id.String())}, Body: body})
}

func (v *visit) decideSagas(ctx context.Context) error {
	f := &v.form
	ids, revisions := f.several("ids"), f.several("revisions")
	action := repair.DecideSagas{Order: v.ordered(), Verb: repair.SagaVerb(f.Get("verb"))}
	words, ok := sagaWords[action.Verb]
	f.check("revisions", len(revisions) == len(ids))
	f.check("verb", ok)
	if f.err != nil {
		return f.err
	}
	var name string
	for i, text := range ids {
		id, err := dedup.ParseClaimID(text)
		if err != nil {
			return malformed("ids")
		}
		found, err := v.findSaga(ctx, id)
		if err != nil {
			return err
		}
		if strconv.FormatInt(found.Version, 10) != revisions[i] {
			return errChanged
		}
		name = cmp.Or(name, found.Name)
		action.Instances, action.Revisions = append(action.Instances, id), append(action.Revisions, found.Version)
	}
	return v.start(ctx, &run{
		Noun: "saga", Done: words.done, Note: "A runner of " + name + " goes on from here.", action: DecideSaga, total: len(ids),
		change: func(ctx context.Context, i int) error {
			_, err := action.Step(ctx, v.roles, i)
			return err
		},
	})
}
