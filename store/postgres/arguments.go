package postgres

import (
	"bytes"
	"reflect"
	"time"
)

// detach copies the arguments of a statement that is sent later, because the handler may reuse their memory. It
// reports false if one of them can't be copied; the statement must then be sent at once.
func detach(args []any) ([]any, bool) {
	copies := make([]any, len(args))
	for i, arg := range args {
		switch value := arg.(type) {
		case nil, string, int, int32, int64, float64, bool, time.Time:
			copies[i] = arg
		case []byte:
			copies[i] = bytes.Clone(value)
		default:
			own := reflect.New(reflect.TypeOf(arg)).Elem()
			if own.Set(reflect.ValueOf(arg)); !unshare(own, deepestArgument) {
				return nil, false
			}
			copies[i] = own.Interface()
		}
	}
	return copies, true
}

// deepestArgument ends the copying of an argument that refers to itself.
const deepestArgument = 8

// unshare replaces all memory that v refers to by a copy. It reports false if an unexported field refers to any.
func unshare(v reflect.Value, depth int) bool {
	switch kind := v.Kind(); {
	case flat(v.Type()):
		return true
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if !unshare(v.Field(i), depth) {
				return false
			}
		}
		return true
	case kind == reflect.Array:
		return unshareEach(v, depth)
	case v.IsZero():
		return true
	case !v.CanSet() || depth == 0:
		return false
	case kind == reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		return flat(v.Type().Elem()) || unshareEach(v, depth-1)
	case kind == reflect.Pointer:
		own, ok := copyOf(v.Elem(), depth-1)
		v.Set(own.Addr())
		return ok
	case kind == reflect.Interface:
		own, ok := copyOf(v.Elem(), depth-1)
		v.Set(own)
		return ok
	case kind == reflect.Map && flat(v.Type().Key()):
		all := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, value := range v.Seq2() {
			own, ok := copyOf(value, depth-1)
			if !ok {
				return false
			}
			all.SetMapIndex(key, own)
		}
		v.Set(all)
		return true
	}
	return false
}

func unshareEach(list reflect.Value, depth int) bool {
	for i := range list.Len() {
		if !unshare(list.Index(i), depth) {
			return false
		}
	}
	return true
}

func copyOf(v reflect.Value, depth int) (reflect.Value, bool) {
	own := reflect.New(v.Type()).Elem()
	own.Set(v)
	return own, unshare(own, depth)
}

// flat reports whether values of a type refer to no memory that can change.
func flat(t reflect.Type) bool {
	switch kind := t.Kind(); {
	case kind == reflect.Array:
		return flat(t.Elem())
	case kind == reflect.Struct:
		return t == reflect.TypeFor[time.Time]()
	default:
		return kind <= reflect.Complex128 || kind == reflect.String
	}
}
