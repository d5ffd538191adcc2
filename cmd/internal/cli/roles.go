package cli

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/store"
)

// namedRoles are those of package store that commands ask for. A role comes before any that embeds it.
var namedRoles = []reflect.Type{
	reflect.TypeFor[store.Auditing](),
	reflect.TypeFor[store.ConsumerRetiring](),
	reflect.TypeFor[store.Contracts](),
	reflect.TypeFor[store.DeferralOperator](),
	reflect.TypeFor[store.DeferralReader](),
	reflect.TypeFor[store.Expiring](),
	reflect.TypeFor[store.Erasing](),
	reflect.TypeFor[store.Forecasting](),
	reflect.TypeFor[store.Lifecycle](),
	reflect.TypeFor[store.Operator](),
	reflect.TypeFor[store.Outbox](),
	reflect.TypeFor[store.RecordLister](),
	reflect.TypeFor[store.Records](),
	reflect.TypeFor[store.Releasing](),
	reflect.TypeFor[store.Repairs](),
	reflect.TypeFor[store.ReportFinder](),
	reflect.TypeFor[store.Resolver](),
	reflect.TypeFor[store.Retiring](),
	reflect.TypeFor[store.Sagas](),
	reflect.TypeFor[store.Staleness](),
	reflect.TypeFor[store.Sweeping](),
	reflect.TypeFor[store.Watched](),
}

// Role returns the session's store as the interface R. If the store is none, the error names what it lacks.
func Role[R any](s *Session) (R, error) {
	st, has := s.opened.Store.(R)
	if !has {
		return st, fmt.Errorf("this store lacks %s, which the command needs", lacking(reflect.TypeOf(s.opened.Store), reflect.TypeFor[R]()))
	}
	return st, nil
}

// lacking names the methods of wanted that a store lacks: by their role, if they belong to one.
func lacking(st, wanted reflect.Type) string {
	var names []string
	for method := range wanted.Methods() {
		if hasMethod(st, method.Name) {
			continue
		}
		name := "the method " + method.Name
		if at := slices.IndexFunc(namedRoles, func(role reflect.Type) bool { return hasMethod(role, method.Name) }); at >= 0 {
			name = "the role " + namedRoles[at].String()
		}
		names = append(names, name)
	}
	if len(names) == 0 { // it has a method with another signature
		return wanted.String()
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " and ")
}

func hasMethod(of reflect.Type, name string) bool {
	_, has := of.MethodByName(name)
	return has
}
