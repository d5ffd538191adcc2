package httpguard

import (
	"context"
	"net/http"
	"reflect"
	"strings"
	"sync"
)

// Fail says that the request of ctx has failed, whatever its handler answers. It is for protocols that report errors under the status
// 200. The guard acts as if the answer had the given status, and sends the answer as it is. So the writes are dropped; after 422 a retry
// gets the same answer, and after 503 it runs again. A status that is not from 400 to 599 counts as 500. The last call counts.
//
// The errors of gRPC and Connect need no such call. Nor do those of JSON-RPC and GraphQL behind a transactional guard, unless the
// answer has results too. Fail is safe for concurrent use. It does nothing if no guard records the answer, as in Observe mode.
func Fail(ctx context.Context, status int) {
	if status < http.StatusBadRequest || status > 599 {
		status = http.StatusInternalServerError
	}
	if of, has := ctx.Value(recordingKey{}).(*recording); has {
		of.told.Store(int32(status))
	}
}

// recordingKey is a context key, since the resolvers of such protocols get nothing but a context.
type recordingKey struct{}

// handling is the context of one run of a handler.
type handling struct {
	context.Context //nolint:containedctx // it is one
	of              *recording

	found sync.Once
	// route is the place that chi keeps in the context, and start a copy of it from before this run.
	route, start reflect.Value
}

// Value notes chi's place when a router first asks for it. That needs no import, and works for each of its major versions.
func (h *handling) Value(key any) any {
	if key == (recordingKey{}) {
		return h.of
	}
	value := h.Context.Value(key)
	if of := reflect.TypeOf(value); of != nil && of.Kind() == reflect.Pointer && of.Elem().Name() == "Context" && strings.HasPrefix(of.Elem().PkgPath(), "github.com/go-chi/chi") {
		h.found.Do(func() {
			if h.route = reflect.ValueOf(value).Elem(); h.route.IsValid() {
				h.start = reflect.New(of.Elem()).Elem()
				h.start.Set(h.route)
				unshare(h.start)
			}
		})
	}
	return value
}

// rewind puts the router back to where it was. It would otherwise go on from the middle of the path, perhaps to another handler.
func (h *handling) rewind() {
	if h.found.Do(func() {}); h.route.IsValid() {
		h.route.Set(h.start)
	}
}

// unshare gives a struct slices of its own. chi reuses their arrays, also those of its unexported fields.
func unshare(value reflect.Value) {
	switch value = reflect.NewAt(value.Type(), value.Addr().UnsafePointer()).Elem(); {
	case value.Kind() == reflect.Slice && !value.IsNil():
		value.Set(reflect.AppendSlice(reflect.MakeSlice(value.Type(), 0, value.Len()), value))
	case value.Kind() == reflect.Struct:
		for _, field := range value.Fields() {
			unshare(field)
		}
	}
}
