// Package endpoint lets package consumertest fail the commit of a transactional endpoint. The test has only an http.Handler,
// so the fault travels in the context of the request.
package endpoint

import "context"

type faultKey struct{}

// WithFault returns a context whose request calls fault before each commit, and fails with its error.
func WithFault(ctx context.Context, fault func() error) context.Context {
	return context.WithValue(ctx, faultKey{}, fault)
}

// FaultOf returns the function of [WithFault], or nil.
func FaultOf(ctx context.Context) func() error {
	fault, _ := ctx.Value(faultKey{}).(func() error)
	return fault
}
