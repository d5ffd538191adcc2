package httpguard_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func manual(config *httpguard.Config) { config.Recovery = consumer.Manual() }

func TestMiddleware_ARefusalIsFinal(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	for _, code := range []int{400, 402, 404, 422} {
		fresh := key[:len(key)-3] + http.StatusText(code)[:3]
		first := b.send(order(fresh, nil), b.answering(code))
		require.Equal(t, code, first.Code)
		replayed(t, first, b.send(order(fresh, nil), b.charge))
	}
	b.charged(4)
}

func TestMiddleware_AnAnswerThatNothingHasHappenedIsNotKept(t *testing.T) {
	t.Parallel()
	for _, noEffect := range [][]int{nil, {400, 503}} {
		b := setup(t, func(config *httpguard.Config) {
			config.NoEffect, config.Recovery = noEffect, consumer.Manual() // which would park what is uncertain
		})
		if noEffect == nil {
			noEffect = []int{401, 403, 408, 409, 425, 429}
		}
		for _, code := range noEffect {
			require.Equal(t, code, b.send(order(key, nil), b.answering(code)).Code)
		}
		require.Equal(t, http.StatusCreated, b.send(order(key, nil), b.charge).Code)
		b.charged(len(noEffect) + 1)
	}
}

func TestMiddleware_AfterAServerErrorTheRecoveryPathDecides(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	require.Equal(t, http.StatusBadGateway, b.send(order(key, nil), b.answering(http.StatusBadGateway)).Code)
	require.Equal(t, http.StatusCreated, b.send(order(key, nil), b.charge).Code, "it is safe to repeat")
	b.charged(2)

	b = setup(t, manual)
	require.Equal(t, http.StatusBadGateway, b.send(order(key, nil), b.answering(http.StatusBadGateway)).Code)
	for range 2 {
		refused(t, b.send(order(key, nil), b.charge), http.StatusConflict, "needs_reconciliation")
	}
	b.charged(1)
}

func TestMiddleware_APanicGoesOnAndCompletesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, manual)
	w := httptest.NewRecorder()
	panicking := b.Middleware(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.charge(w, r)
		panic("after the charge")
	}))
	require.PanicsWithValue(t, "after the charge", func() { panicking.ServeHTTP(w, order(key, nil)) })
	require.Empty(t, w.Body.String(), "the answer is the server's")
	require.Empty(t, w.Header())
	refused(t, b.send(order(key, nil), b.charge), http.StatusConflict, "needs_reconciliation")
	b.charged(1)
}

// Frameworks whose handlers return errors write the answer after the middleware.
func TestMiddleware_AHandlerThatWritesNothingIsNoSuccess(t *testing.T) {
	t.Parallel()
	b := setup(t, manual)
	refused(t, b.send(order(key, nil), func(http.ResponseWriter, *http.Request) { b.charges.Add(1) }), http.StatusInternalServerError, "no_answer")
	refused(t, b.send(order(key, nil), b.charge), http.StatusConflict, "needs_reconciliation")
	b.charged(1)
}

func TestMiddleware_AnOwnerThatIsSilentTooLongHasLostItsAnswer(t *testing.T) {
	t.Parallel()
	b := setup(t, noHold)
	var second *httptest.ResponseRecorder
	late := b.send(order(key, nil), func(w http.ResponseWriter, _ *http.Request) {
		refused(t, b.send(order(key, nil), b.charge), http.StatusConflict, "in_progress")
		b.store.Advance(31 * time.Second) // as if this process had died
		second = b.send(order(key, nil), b.charge)
		w.WriteHeader(http.StatusAccepted)
	})
	require.Equal(t, http.StatusCreated, second.Code, "it is safe to repeat")
	refused(t, late, http.StatusConflict, "in_progress")
	replayed(t, second, b.send(order(key, nil), b.charge))
	b.charged(1)
}

func TestMiddleware_WhatIsNotRecordedIsNotAnswered(t *testing.T) {
	t.Parallel()
	for _, code := range []int{http.StatusOK, http.StatusPaymentRequired} {
		synctest.Test(t, func(t *testing.T) {
			b := setup(t, nil)
			b.store.settles = slices.Repeat([]error{store.ErrUnavailable}, 1000) // for longer than it is tried
			refused(t, b.send(order(key, nil), b.answering(code)), http.StatusServiceUnavailable, "unavailable")
			b.store.settles = nil
			time.Sleep(31 * time.Second) // its lease is over
			require.Equal(t, http.StatusCreated, b.send(order(key, nil), b.charge).Code, "it is safe to repeat")
			b.charged(2)
		})
	}
}

func TestMiddleware_ARefusalSaysNothingOfAnEarlierTry(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	b.send(order(key, nil), b.answering(http.StatusBadGateway))
	refused(t, b.send(order(key, nil), b.answering(http.StatusPaymentRequired)), http.StatusConflict, "needs_reconciliation")

	b = setup(t, func(config *httpguard.Config) { config.NoEffect = []int{http.StatusBadGateway} })
	b.send(order(key, nil), b.answering(http.StatusBadGateway))
	first := b.send(order(key, nil), b.answering(http.StatusPaymentRequired))
	replayed(t, first, b.send(order(key, nil), b.charge))
}

func TestMiddleware_ASettlementThatFailsIsNoSuccess(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	b := setup(t, func(config *httpguard.Config) { config.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	fault := errors.New(`no such item "secret"`)
	endpoint := func(w http.ResponseWriter, r *http.Request) {
		require.NoError(t, consumer.Settle(r.Context(), func(context.Context) error { return fault }))
		b.charge(w, r)
	}
	refused(t, b.send(order(key, nil), endpoint), http.StatusInternalServerError, "outcome_unknown")
	refused(t, b.look(key, "ada"), http.StatusInternalServerError, "outcome_unknown") // nobody is at work on it
	require.Contains(t, log.String(), "went through, not booked: no such item #")
	fault = nil
	replayed(t, b.send(order(key, nil), endpoint), b.send(order(key, nil), endpoint))
}

func TestMiddleware_TheOtherSideIsAskedWhatHappened(t *testing.T) {
	t.Parallel()
	found := consumer.Finding{}
	b := setup(t, func(config *httpguard.Config) {
		config.Recovery = consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
			return found, nil
		}))
	})
	b.send(order(key, nil), b.answering(http.StatusBadGateway))
	refused(t, b.send(order(key, nil), b.charge), http.StatusConflict, "needs_reconciliation")
	found = consumer.TookEffect(store.Answer{Code: http.StatusCreated, Body: []byte("charge 17")}, "the provider has it")
	for range 2 {
		w := b.send(order(key, nil), b.charge)
		require.Equal(t, http.StatusCreated, w.Code)
		require.Equal(t, "charge 17", w.Body.String())
		require.Equal(t, "true", w.Header().Get("Idempotent-Replayed"))
	}
	b.charged(1)
}

func TestMiddleware_ARecordThatAPersonHasResolvedIsAnswered(t *testing.T) {
	t.Parallel()
	for verb, want := range map[store.Verb]int{store.ResolveCompleted: http.StatusOK, store.ResolveFailed: http.StatusConflict} {
		b := setup(t, manual)
		b.send(order(key, nil), b.answering(http.StatusBadGateway))
		refused(t, b.send(order(key, nil), b.charge), http.StatusConflict, "needs_reconciliation")
		claim, err := dedup.NewClaimID("charges", dedup.Key{Scope: "ada", ID: key})
		require.NoError(t, err)
		require.NoError(t, b.store.Resolve(t.Context(), store.Resolution{
			ClaimID: claim, Seen: b.record(key).Record.LockVersion, Verb: verb, Retention: time.Hour, Who: "ada", Why: "asked the bank",
		}, nil))
		refused(t, b.send(order(key, nil), b.charge), want, "answer_not_kept")
		b.charged(1)
	}
}

func TestMiddleware_AClientThatLeavesStopsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t, nil)
	began, goOn, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(done)
		b.Middleware(http.HandlerFunc(func(w http.ResponseWriter, inner *http.Request) {
			close(began)
			<-r.Context().Done() // the client has gone
			<-goOn
			if inner.Context().Err() == nil {
				b.charge(w, inner)
			}
		})).ServeHTTP(w, r)
	}))
	defer server.Close()

	ctx, leave := context.WithCancel(t.Context())
	go func() {
		<-began
		leave()
		close(goOn)
	}()
	r := order(key, nil)
	sent, err := http.NewRequestWithContext(ctx, r.Method, server.URL+"/charges", r.Body)
	require.NoError(t, err)
	sent.Header = r.Header
	_, err = http.DefaultClient.Do(sent) //nolint:bodyclose // there is none
	require.ErrorIs(t, err, context.Canceled)
	<-done
	again := b.send(order(key, nil), b.charge)
	require.Equal(t, http.StatusCreated, again.Code)
	require.Equal(t, "true", again.Header().Get("Idempotent-Replayed"))
	b.charged(1)
}
