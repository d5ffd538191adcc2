package top

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/triage"
)

// waitingView is something that needs an operator.
type waitingView struct {
	What  string      `json:"what"`
	Whose string      `json:"whose"`
	Count int64       `json:"count"`
	Since cli.Instant `json:"since"`
	// Next is the command that shows it, or how it can be fixed.
	Next string `json:"next"`
}

// ParkedCounter is a store that can tell how long its parked messages have waited. On any other, `oncebox stuck` lists
// them at once.
type ParkedCounter interface {
	// CountParkedUntil counts the messages that were parked up to a time and are still retried, except those behind a
	// dead one. since is when the first was parked.
	CountParkedUntil(ctx context.Context, until time.Time) (count int64, since time.Time, err error)
}

// StuckCommand returns `oncebox stuck`.
func StuckCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "stuck", Short: "List everything that needs an operator; exit status 3 if anything does", Args: cli.NoArguments,
		Long: "List everything that needs an operator, with the next command to run; exit status 3 if anything\n" +
			"does. That is what `oncebox top` marks, including a missing relay or sweeper.\n\n" +
			"For dead letters, SINCE is the time of the latest one. Messages that the broker refuses are listed\n" +
			"after a minute; until then, see `oncebox outbox parked`. Sagas without a runner are also listed\n" +
			"after a minute: either no runner has their version, or there are too few runners.\n\n" +
			"Deferred messages are listed if a dead letter holds their key, if no process has retried them for 5\n" +
			"minutes, if retries are 15 minutes behind, or if one has been deferred for an hour.",
	}
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st watched, _ []string) error {
		now, err := poll(ctx, st)
		if err != nil {
			return err
		}
		held, err := heldUp(ctx, st, now)
		if err != nil {
			return err
		}
		views := append(waiting(now), held...)
		rows := cli.Table{{"WHAT", "WHOSE", "COUNT", "SINCE", "NEXT"}}
		for i := range views {
			one := &views[i]
			one.Next = s.Here(one.Next)
			rows = append(rows, []any{one.What, one.Whose, one.Count, one.Since, one.Next})
		}
		if err := s.Print(views, rows); err != nil || len(views) == 0 {
			return err
		}
		return cli.Found("these need an operator; NEXT says how to go on")
	})
}

// waiting returns what top marks, starting with what may cost money. It leaves out parked messages, which its
// caller lists once they have waited for a while.
func waiting(now look) []waitingView {
	views := []waitingView{}
	for _, one := range triage.Needs(now.whole, now.outbox, now.reports, now.deferrals) {
		if one.Kind == triage.BlockedMessages {
			continue
		}
		what := string(one.Kind)
		if one.Count == 0 { // it is a state, such as a missing relay, and not a number of things
			what = one.What
		}
		views = append(views, waitingView{what, one.Whose, max(one.Count, 1), cli.Instant(one.Since), triage.CommandOf(one.Next...)})
	}
	return views
}

// heldUp returns an entry for the parked messages that have waited for a while, if there are any.
func heldUp(ctx context.Context, st watched, now look) (views []waitingView, err error) {
	count, since := now.outbox.Parked, time.Time{}
	if counter, can := st.(ParkedCounter); can {
		count, since, err = counter.CountParkedUntil(ctx, now.whole.Now.Add(-triage.LongWaiting))
	}
	if err != nil || count == 0 {
		return nil, err
	}
	return []waitingView{{"messages that can't be published", "relay", count, cli.Instant(since), "oncebox outbox parked"}}, nil
}
