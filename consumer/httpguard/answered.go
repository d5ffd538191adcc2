package httpguard

import (
	"context"
	"log/slog"
	"net/http"
)

// Values of [Answered.How] for requests that were not refused.
const (
	// AnsweredNew means that the handler wrote the response.
	AnsweredNew = "new"
	// AnsweredReplay means that the response to an earlier request was replayed.
	AnsweredReplay = "replayed"
)

// Answered describes how a request was answered, for metrics. It holds no data from the request.
type Answered struct {
	// Guard is the guard's name.
	Guard string
	// How is [AnsweredNew] or [AnsweredReplay], or the code of the guard's own answer, such as
	// "in_progress" or "key_reused".
	How string
	// Observed reports that the request was let through because the guard is in Observe mode. Verdicts that depend
	// on the store go to [Config.OnEvent] instead.
	Observed bool
}

// tell calls OnAnswer. A panic in the hook must not affect the response.
func (g *Guard) tell(ctx context.Context, answered Answered) {
	defer func() {
		if recover() != nil {
			g.tally.Log(ctx, g.config.Logger, slog.LevelError, "OnAnswer", "OnAnswer panicked", "guard", g.config.Name)
		}
	}()
	answered.Guard = g.config.Name
	g.config.OnAnswer(ctx, answered)
}

// answer serves or refuses the request, and reports the result to OnAnswer.
func (g *Guard) answer(w http.ResponseWriter, r *http.Request, next http.Handler) {
	how, refused := g.serve(w, r, next)
	if refused != nil {
		how = refused.Code
		refused.write(w)
	}
	g.tell(r.Context(), Answered{How: how})
}
