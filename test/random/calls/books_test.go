package calls_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// books are the provider's, and what operators have done there by hand. Calls are known by their names.
type books struct {
	profile provider.Profile
	fake    *fakeprovider.Server
	client  *http.Client

	doneByHand, undoneByHand map[string]bool
}

func openBooks(t *testing.T, profile provider.Profile) *books {
	t.Helper()
	fake := fakeprovider.New(profile, fakeprovider.Config{})
	transport, err := provider.NewTransport(profile, provider.TransportConfig{Base: direct{fake.Handler()}})
	require.NoError(t, err)
	return &books{profile, fake, &http.Client{Transport: transport}, make(map[string]bool), make(map[string]bool)}
}

// direct reaches a provider without a network.
type direct struct{ http.Handler }

func (d direct) RoundTrip(request *http.Request) (answer *http.Response, err error) {
	defer func() {
		if recover() != nil { // that is how a handler breaks its connection
			err = io.ErrUnexpectedEOF
		}
	}()
	recorder := httptest.NewRecorder()
	d.ServeHTTP(recorder, request)
	return recorder.Result(), nil
}

// post makes a call as the manual says.
func (b *books) post(ctx context.Context, one call) error {
	if ctx = provider.WithStep(ctx, one.name); one.money {
		ctx = provider.WithAmount(ctx, 1200, "EUR")
	}
	address := "http://provider.invalid" + fakeprovider.Paths(b.profile.Name)[0]
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(fmt.Sprintf(`{"intent":%q}`, one.name)))
	if err != nil {
		return err
	}
	answer, err := b.client.Do(request)
	if err != nil {
		return provider.Mark(ctx, err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return err
	}
	if outcome := b.profile.Classify(answer.StatusCode, answer.Header, body); outcome != provider.Completed && outcome != provider.Replayed {
		return provider.Mark(ctx, fmt.Errorf("provider answers %d: %s", answer.StatusCode, outcome))
	}
	if bytes.Contains(body, []byte("Refused")) { // Adyen says so with 200
		return dedup.Permanent(errors.New("card was refused"))
	}
	return nil
}

// effects returns how often each call has taken effect.
func (b *books) effects() map[string]int {
	times := b.fake.Charges()
	for name := range b.doneByHand {
		times[name]++
	}
	return times
}

// done returns the calls of an action that have taken effect.
func (b *books) done(of *action) []call {
	times := b.effects()
	return slices.DeleteFunc(slices.Clone(of.calls), func(one call) bool { return times[one.name] == 0 })
}

// finishByHand makes the calls that are missing.
func (b *books) finishByHand(of *action) {
	times := b.effects()
	for _, one := range of.calls {
		if times[one.name] == 0 {
			b.doneByHand[one.name] = true
		}
	}
}

// undoByHand takes back the calls that have taken effect.
func (b *books) undoByHand(of *action) {
	for _, one := range b.done(of) {
		b.undoneByHand[one.name] = true
	}
}
