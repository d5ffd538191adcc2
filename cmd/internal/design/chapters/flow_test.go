package chapters

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/internal/design/drawing"
	records "github.com/oncebox/oncebox/store/memory"
)

// flowOf has the ways of a shop's action, as in "status? running: 409 in_progress".
func flowOf(t *testing.T, name string, change func(a *design.Action)) (ways []string) {
	t.Helper()
	plan := design.Plan{Facts: designtest.Shop()}
	for _, action := range plan.Actions {
		if action.Name != name {
			continue
		}
		if change != nil {
			change(&action)
		}
		drawn, texts := requestFlow(plan, action).(drawing.Drawing), map[string]string{}
		for _, one := range drawn.Places {
			texts[one.ID] = one.Text
		}
		for _, one := range drawn.Ways {
			ways = append(ways, strings.TrimSpace(texts[one.From]+" "+one.Label)+": "+texts[one.To])
		}
	}
	require.NotEmpty(t, ways, name)
	return ways
}

// Row RH-13 names these nodes.
func TestRequestFlow_ShowsEachWayOfARequest(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{
		"a request with a key: key new?",
		"key new? yes: run the handler",
		"key new? no: fingerprint matches?",
		"fingerprint matches? no: 422 key_reused",
		"fingerprint matches? yes: status?",
		"status? completed: replay: the first answer",
		"status? failed: replay: the first refusal",
		"status? unknown: 409 needs_reconciliation",
		"status? expired: 410 key_expired",
		"status? running: 409 in_progress",
		"status? lease over: take it over",
		"take it over lost: 409 in_progress",
		"take it over won: released, or within 24 hours?",
		"released, or within 24 hours? no: 409 needs_reconciliation",
		"released, or within 24 hours? yes: run the handler",
		"run the handler 2xx, 3xx: COMPLETED",
		"run the handler 409, 429 …: released",
		"run the handler other 4xx: FAILED",
		"run the handler 5xx, crash: next attempt takes over",
	}, flowOf(t, "orders", nil))
}

func TestRequestFlow_MessagesComeAgainOrAreKept(t *testing.T) {
	t.Parallel()
	leased := flowOf(t, "payments", nil)
	require.Subset(t, leased, []string{
		"fingerprint matches? no: dead letter", "status? completed: replay: only acknowledged", "status? expired: dead letter",
		"status? running: redelivered", "take it over lost: redelivered", "released, or within 23 hours? no: dead letter",
		"run the handler permanent error: FAILED, dead letter", "run the handler no effect: released, redelivered",
	})
	require.Equal(t, []string{
		"a message with a key, once enforced: key new?",
		"key new? yes: run the handler in a transaction",
		"key new? no: status?",
		"status? completed: replay: only acknowledged",
		"status? failed: dead letter",
		"status? expired: dead letter",
		"status? running: redelivered",
		"run the handler in a transaction success: COMPLETED",
		"run the handler in a transaction permanent error: FAILED, dead letter",
		"run the handler in a transaction else, crash: rolled back, redelivered",
	}, flowOf(t, "billing", nil), "there is no lease")
}

func TestRequestFlow_FollowsTheRecoveryPathAndTheSettings(t *testing.T) {
	t.Parallel()
	for path, want := range map[design.Path][]string{
		design.Ask: {
			"take it over won: released? Else look up the outcome", "released? Else look up the outcome no effect: run the handler",
			"released? Else look up the outcome unknown: redelivered",
		},
		design.Decide:  {"take it over won: released?", "released? no: dead letter", "released? yes: run the handler"},
		design.Abandon: {"take it over won: released?", "released? no: acknowledged, abandoned", "status? unknown: acknowledged, abandoned"},
	} {
		require.Subset(t, flowOf(t, "payments", func(a *design.Action) { a.Recovery.Is.Path = path }), want, path)
	}
	set := []document.Source{{By: document.Program}}
	changed := flowOf(t, "orders", func(a *design.Action) {
		a.ReusedStatus, a.Renewed = design.Fact[int]{Is: 409, From: set}, design.Fact[bool]{Is: true, From: set}
	})
	require.Subset(t, changed, []string{"fingerprint matches? no: 409 key_reused", "status? expired: run the handler"})
}

// What the drawing says of refusals is what a guard answers.
func TestRequestFlow_RefusalsAreThoseOfTheGuard(t *testing.T) {
	t.Parallel()
	st := records.New()
	guard, err := httpguard.New(st, httpguard.Config{
		Name: "orders", Scope: httpguard.Everyone, Recovery: consumer.Manual(), PredictableKeys: true, Retention: time.Hour, BusyHold: -1,
	})
	require.NoError(t, err)
	send := func(key, path string, handler http.HandlerFunc) string {
		request := httptest.NewRequest(http.MethodPost, path, strings.NewReader("{}"))
		request.Header.Set(httpguard.DefaultHeader, key)
		w := httptest.NewRecorder()
		guard.Middleware(handler).ServeHTTP(w, request)
		var problem struct{ Code string }
		_ = json.Unmarshal(w.Body.Bytes(), &problem)
		return fmt.Sprintf("%d %s", w.Code, problem.Code)
	}
	answer := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	send("first", "/orders", func(w http.ResponseWriter, _ *http.Request) {
		require.Contains(t, flowOf(t, "orders", nil), "status? running: "+send("first", "/orders", answer(200)))
		w.WriteHeader(http.StatusCreated)
	})
	send("second", "/orders", answer(http.StatusInternalServerError))
	ways := flowOf(t, "orders", nil)
	require.Contains(t, ways, "fingerprint matches? no: "+send("first", "/gifts", answer(200)))
	require.Contains(t, ways, "released, or within 24 hours? no: "+send("second", "/orders", answer(200)))
	require.Contains(t, ways, "status? unknown: "+send("second", "/orders", answer(200)))
	st.Advance(time.Hour)
	require.Contains(t, ways, "status? expired: "+send("first", "/orders", answer(200)))
}

func TestWorthDrawing_WhatASmallTableSaysIsNotDrawn(t *testing.T) {
	t.Parallel()
	plan := design.Plan{Facts: designtest.Shop()}
	var drawn []string
	for _, one := range plan.Actions {
		if worthDrawing(plan, one) {
			drawn = append(drawn, one.Name)
		}
	}
	require.Equal(t, []string{"checkout", "payments", "transfers", "orders", "billing"}, drawn)
	for _, one := range plan.Actions {
		alone := design.Plan{Facts: design.Facts{Actions: []design.Action{one}}}
		require.Equal(t, worthDrawing(plan, one) && !one.Observes.Is, worthDrawing(alone, one), "%s: one that only observes refuses nothing", one.Name)
		one.Steps = one.Steps[:min(1, len(one.Steps))]
		require.False(t, one.Kind == design.Saga && worthDrawing(plan, one))
	}
}
