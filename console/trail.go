package console

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// deed groups consecutive, equivalent trail entries, such as those of one bulk action. TrailEntry is the newest.
type deed struct {
	store.TrailEntry
	Count int
	// Each links to the ungrouped entries.
	Each string
	// Results counts the current outcomes of redriven letters.
	Results []count
}

// Noun is what each of its entries is about.
func (d deed) Noun() string {
	if d.About == store.AboutOutbox {
		return "outbox message"
	}
	return string(d.About)
}

func (d deed) has(e store.TrailEntry) bool {
	return d.About == e.About && d.Consumer == e.Consumer && d.Verb == e.Verb && d.Who == e.Who && d.Why == e.Why && d.Detail == e.Detail
}

func (v *visit) trail(ctx context.Context) error {
	f := &v.form
	which := store.TrailQuery{
		About: store.Subject(f.Get("about")), Consumer: f.Get("consumer"), Who: f.Get("who"), Before: f.instant("before"), BeforeID: f.Get("after"),
	}
	if f.check("about", which.About == "" || slices.Contains(store.Subjects(), which.About)); f.err != nil {
		return f.err
	}
	entries, err := v.store.Trail(ctx, which, maxAsked)
	if err != nil {
		return err
	}
	body := struct {
		store.TrailQuery
		Subjects []store.Subject
		Deeds    []*deed
		Next     string
	}{TrailQuery: which, Subjects: store.Subjects()}
	filter := []string{"about", string(which.About), "consumer", which.Consumer, "who", which.Who}
	before, after := f.Get("before"), which.BeforeID
	onward := func(each string) string {
		return link("trail", append(filter, "before", before, "after", after, "each", each)...)
	}
	var last *deed
	var claims []dedup.ClaimID
	var deeds []*deed // of each claim
	for i, one := range entries {
		begins := last == nil || !last.has(one) || f.Has("each")
		if begins && len(body.Deeds) == pageSize || i == maxAsked-1 {
			body.Next = onward(f.Get("each"))
			break
		}
		if begins {
			last = &deed{TrailEntry: one, Each: onward("1")}
			body.Deeds = append(body.Deeds, last)
		}
		last.Count, before, after = last.Count+1, exact(one.At), one.ID
		if (one.Verb == store.VerbRedrive || one.Verb == store.VerbRedriveAsNew) && !one.ClaimID.IsZero() {
			claims, deeds = append(claims, one.ClaimID), append(deeds, last)
		}
	}
	if err := v.addResults(ctx, claims, deeds); err != nil {
		return err
	}
	return v.show(ctx, "trail", page{Title: "Who did what, and why", Commands: []string{v.command(flags("trail", filter...)...)}, Body: body})
}

func (c *Console) addResults(ctx context.Context, claims []dedup.ClaimID, deeds []*deed) error {
	l, err := c.look(ctx)
	if err != nil {
		return err
	}
	standings, err := c.store.Standings(ctx, claims)
	for i, one := range standings {
		d, result := deeds[i], triage.ResultOf(one)
		if of, _ := l.consumer(d.Consumer); result == triage.UnderWay && one.Record == nil && of.Forgotten.After(d.At) {
			d.Results = tally(d.Results, "forgotten since", "ask")
		} else {
			d.Results = tally(d.Results, string(result), resultSigns[result])
		}
	}
	return err
}
