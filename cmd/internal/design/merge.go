package design

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// Merge combines the facts of several sources. If they disagree, the program wins and the contradiction is noted.
func Merge(sources ...Facts) Facts {
	var d differences
	all := Facts{
		System:     favourite(each(sources, func(f Facts) Fact[string] { return f.System })),
		Language:   settle(&d, says("language", "is written", "in %s", alike), each(sources, func(f Facts) Fact[string] { return f.Language })),
		Framework:  settle(&d, says("framework", "is built", "with %s", alike), each(sources, func(f Facts) Fact[string] { return f.Framework })),
		Database:   settle(&d, says("database", "stores", "in %s", alike), each(sources, func(f Facts) Fact[string] { return f.Database })),
		Store:      favourite(each(sources, func(f Facts) Fact[Store] { return f.Store })),
		OtherStore: favourite(each(sources, func(f Facts) Fact[string] { return f.OtherStore })),
		Broker:     favourite(each(sources, func(f Facts) Fact[string] { return f.Broker })),
		Runs:       settle(&d, says("runs", "runs", "on %s", moreThanSeen), each(sources, func(f Facts) Fact[Runs] { return f.Runs })),
		SecondTry:  settle(&d, contended, each(sources, func(f Facts) Fact[Contended] { return f.SecondTry })),
		Sweeps:     favourite(each(sources, func(f Facts) Fact[string] { return f.Sweeps })),
		Metrics:    favourite(each(sources, func(f Facts) Fact[bool] { return f.Metrics })),
		Schema:     favourite(each(sources, func(f Facts) Fact[int] { return f.Schema })),
		Once:       unique(each(sources, func(f Facts) []Fact[Unique] { return f.Once }), slices.ContainsFunc(sources, Facts.indexed)),
		Relays:     union(each(sources, func(f Facts) []Fact[string] { return f.Relays })...),
		Imports:    union(each(sources, func(f Facts) []Fact[string] { return f.Imports })...),
		Noted:      slices.Concat(each(sources, func(f Facts) []Finding { return f.Noted })...),
	}
	groups := gather(slices.Concat(each(sources, func(f Facts) []Action { return f.Actions })...), &d)
	for _, group := range groups {
		all.Actions = append(all.Actions, joined(group, &d))
	}
	all.Actions = d.strangers(all.Actions)
	if !all.System.Known() {
		all.System = folder(all.Actions)
	}
	for i, one := range all.Actions {
		if one.Kind == Message && !one.Broker.Known() {
			all.Actions[i].Broker = all.Broker
		}
	}
	all.Noted = append(all.Noted, d.found...)
	return all
}

// each applies of to every source and returns the results.
func each[S, T any](sources []S, of func(S) T) []T {
	said := make([]T, 0, len(sources))
	for _, one := range sources {
		said = append(said, of(one))
	}
	return said
}

// indexed reports whether the facts have the unique indexes of a database.
func (f Facts) indexed() bool {
	return weight(f.Database.From) == slices.Index(origins, document.Running)
}

// unique joins columns that are meant to be unique with the indexes that hold them. If the database's indexes are
// known, those in the program's SQL are only meant.
func unique(sources [][]Fact[Unique], indexed bool) (all []Fact[Unique]) {
	ofTable := make(map[string][]int)
	for _, one := range slices.Concat(sources...) {
		one.Is.Held = one.Is.Held && (!indexed || weight(one.From) > 0)
		table := strings.ToLower(one.Is.Table)
		same := slices.IndexFunc(ofTable[table], func(at int) bool { return sameColumns(all[at].Is.Columns, one.Is.Columns) })
		if same < 0 {
			ofTable[table] = append(ofTable[table], len(all))
			all = append(all, one)
			continue
		}
		at := ofTable[table][same]
		all[at].Is.Held = all[at].Is.Held || one.Is.Held
		all[at].Why = cmp.Or(all[at].Why, one.Why)
		all[at].From = sourcesOf(all[at].From, one.From)
	}
	return all
}

func sameColumns(a, b []string) bool {
	return len(a) == len(b) && within(a, b)
}

// within reports whether all columns are among others, in any order.
func within(columns, others []string) bool {
	return !slices.ContainsFunc(columns, func(one string) bool {
		return !slices.ContainsFunc(others, func(other string) bool { return strings.EqualFold(one, other) })
	})
}

// union returns the facts of all sources, without duplicates.
func union[T comparable](sources ...[]Fact[T]) (all []Fact[T]) {
	places := make(map[T]int)
	for _, one := range slices.Concat(sources...) {
		at, known := places[one.Is]
		if !known {
			places[one.Is] = len(all)
			all = append(all, one)
			continue
		}
		all[at].Why = cmp.Or(all[at].Why, one.Why)
		all[at].From = sourcesOf(all[at].From, one.From)
	}
	return all
}

// sourcesOf are places, each once.
func sourcesOf(places ...[]document.Source) (all []document.Source) {
	seen := make(map[document.Source]bool)
	for _, one := range slices.Concat(places...) {
		if !seen[one] {
			all, seen[one] = append(all, one), true
		}
	}
	return all
}

// Besides returns the facts of f that others do not contradict. It is for database facts saved in a document, which may
// be stale: they add to the program's, but never contradict them. Matching facts are kept, so that a document is the
// same with and without the database.
func (f Facts) Besides(others Facts) Facts {
	f.Actions = slices.Clone(f.Actions)
	for i := range f.Actions {
		for _, one := range others.Actions {
			if f.Actions[i].Name == cmp.Or(one.Registered, one.Name) {
				f.Actions[i] = f.Actions[i].besides(one)
			}
		}
	}
	return f
}

// besides uses reflection, so that it covers fields that are added to Action later.
func (a Action) besides(other Action) Action {
	retention := a.Retention
	said, others := reflect.ValueOf(&a).Elem(), reflect.ValueOf(other)
	for i := range said.NumField() {
		field := said.Field(i)
		fact, is := others.Field(i).Interface().(interface{ Known() bool })
		if is && fact.Known() && !field.FieldByName("Is").Equal(others.Field(i).FieldByName("Is")) {
			field.SetZero()
		}
	}
	if other.raised(retention) {
		a.Retention = retention
	}
	if other.Kind != "" {
		a.Kind = other.Kind
	}
	if len(other.Steps) > 0 {
		a.Steps = nil
	}
	return a
}
