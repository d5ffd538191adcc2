// Package wrapper finds out what is behind a wrapper. One that holds a value as an interface hides its other methods,
// and with them its optional roles.
package wrapper

import "reflect"

// deepest bounds the search through wrappers, which may refer to each other.
const deepest = 4

// Holds reports whether outer is a struct, or points to one, with a field of the interface type Held whose value has
// the Role, or is such a wrapper in turn. It can't see what a function or a field of another type holds.
func Holds[Held, Role any](outer any) bool {
	return holds(reflect.ValueOf(outer), reflect.TypeFor[Held](), reflect.TypeFor[Role](), deepest)
}

func holds(outer reflect.Value, held, role reflect.Type, depth int) bool {
	if outer = reflect.Indirect(outer); depth == 0 || outer.Kind() != reflect.Struct {
		return false
	}
	for i := range outer.NumField() {
		if field := outer.Field(i); field.Type() == held && !field.IsNil() &&
			(field.Elem().Type().Implements(role) || holds(field.Elem(), held, role, depth-1)) {
			return true
		}
	}
	return false
}
