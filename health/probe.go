package health

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
)

// Report describes the health of a process.
type Report struct {
	// Ready reports whether the process can do its work.
	Ready bool `json:"ready"`
	// Degraded lists the problems that need attention. It is empty if there are none.
	Degraded []Trouble `json:"degraded"`
}

// Live is the liveness handler. It always responds with 200.
func (h *Health) Live(w http.ResponseWriter, _ *http.Request) {
	write(w, http.StatusOK, map[string]bool{"live": true})
}

// Ready is the readiness handler. It responds with 200 if the store is usable and has no trouble listed in
// [Config.Unready], and otherwise with 503. Its [Report] lists other troubles too, which may be half a minute old.
func (h *Health) Ready(w http.ResponseWriter, r *http.Request) {
	report := h.report(r.Context(), len(h.config.Unready) > 0)
	if report.Ready && len(h.config.Unready) == 0 {
		report.Degraded = append(report.Degraded, h.details.glance(r.Context())...)
	}
	status := http.StatusOK
	if !report.Ready {
		status = http.StatusServiceUnavailable
	}
	write(w, status, report)
}

// Details responds with a [Report] as JSON. The status is always 200.
func (h *Health) Details(w http.ResponseWriter, r *http.Request) {
	write(w, http.StatusOK, h.report(r.Context(), true))
}

// report returns the health of the process. Unless whole is set, it checks only that the store is usable.
func (h *Health) report(ctx context.Context, whole bool) Report {
	found := []Trouble{}
	if kind := h.answers.get(ctx); kind != "" {
		found = append(found, Trouble{Kind: kind})
	} else if whole {
		found = append(found, h.details.get(ctx)...)
	}
	return Report{Ready: !slices.ContainsFunc(found, h.unready), Degraded: found}
}

func (h *Health) unready(one Trouble) bool {
	return one.Kind == StoreUnavailable || one.Kind == StoreUnusable || slices.Contains(h.config.Unready, one.Kind)
}

func write(w http.ResponseWriter, status int, answer any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	body, _ := json.Marshal(answer) // strings and booleans always encode
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // a prober that has gone will ask again
}
