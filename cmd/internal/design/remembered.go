package design

import (
	"cmp"
	"reflect"
	"slices"
)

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
	said, others := reflect.ValueOf(&a).Elem(), reflect.ValueOf(other)
	for i := range said.NumField() {
		field := said.Field(i)
		fact, is := others.Field(i).Interface().(interface{ Known() bool })
		if is && fact.Known() && !field.FieldByName("Is").Equal(others.Field(i).FieldByName("Is")) {
			field.SetZero()
		}
	}
	if other.Kind != "" {
		a.Kind = other.Kind
	}
	if len(other.Steps) > 0 {
		a.Steps = nil
	}
	return a
}
