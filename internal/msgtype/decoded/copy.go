package decoded

import (
	"encoding"
	"encoding/json"
	"reflect"
	"time"

	"google.golang.org/protobuf/proto"
)

// deepest ends the copy of a value that contains itself.
const deepest = 64

// Copy returns a pointer to a deep copy of what pointer points to. It reports false if the copy would share memory, as
// behind an unexported field. So it does for a pointer that the program's own decoding has set, since that may be compared by
// its address. custom means that all of the value is from such decoding.
func Copy(pointer reflect.Value, custom bool) (reflect.Value, bool) {
	copied := settable(pointer)
	return copied, detach(copied, place{custom: custom})
}

// place is where a value is in the whole: behind how many references, and whether in a part that the program has decoded.
type place struct {
	depth  int
	custom bool
}

func decodesItself(v reflect.Value) bool {
	if !v.CanAddr() || !v.CanInterface() {
		return false
	}
	switch v.Addr().Interface().(type) {
	case json.Unmarshaler, encoding.TextUnmarshaler:
		return true
	}
	return false
}

func settable(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// detach replaces all that v refers to by copies.
func detach(v reflect.Value, at place) bool {
	at.custom = at.custom || decodesItself(v)
	switch v.Kind() {
	case reflect.Struct:
		return v.Type() == reflect.TypeFor[time.Time]() || detachEach(v.NumField(), v.Field, at)
	case reflect.Array:
		return detachEach(v.Len(), v.Index, at)
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		return v.IsNil() || v.CanSet() && at.depth < deepest && detachReference(v, place{at.depth + 1, at.custom})
	case reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return v.IsNil()
	}
	return true
}

func detachEach(count int, part func(int) reflect.Value, at place) bool {
	for i := range count {
		if !detach(part(i), at) {
			return false
		}
	}
	return true
}

func detachReference(v reflect.Value, at place) bool {
	switch v.Kind() {
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		return detachEach(v.Len(), v.Index, at)
	case reflect.Map:
		return detachMap(v, at)
	case reflect.Interface:
		inner := settable(v.Elem())
		defer v.Set(inner)
		return detach(inner, at)
	}
	if at.custom && at.depth > 1 {
		return false
	}
	if generated, is := v.Interface().(proto.Message); is {
		if clone := reflect.ValueOf(proto.Clone(generated)); clone.Type() == v.Type() { // and not a type that embeds it
			v.Set(clone)
			return true
		}
	}
	v.Set(settable(v.Elem()).Addr())
	return detach(v.Elem(), at)
}

func detachMap(v reflect.Value, at place) bool {
	copied := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, value := range v.Seq2() {
		if value = settable(value); !detach(key, place{depth: deepest}) || !detach(value, at) {
			return false
		}
		copied.SetMapIndex(key, value)
	}
	v.Set(copied)
	return true
}
