package main

import (
	"context"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/internal/triage"
)

// waitingView is something that needs an operator.
type waitingView struct {
	What  string  `json:"what"`
	Whose string  `json:"whose"`
	Count int64   `json:"count"`
	Since instant `json:"since"`
	// Next is the command that shows it, or how it can be fixed.
	Next string `json:"next"`
}

func stuckCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "stuck", Short: "List everything that needs an operator; exit status 3 if anything does", Args: noArguments,
		Long: "List everything that needs an operator, with the next command to run; exit status 3 if anything\n" +
			"does. That is what `oncebox top` marks, including a missing relay or sweeper.\n\n" +
			"For dead letters, SINCE is the time of the latest one. Messages that the broker refuses are listed\n" +
			"after a minute; until then, see `oncebox outbox parked`. Sagas without a runner are also listed\n" +
			"after a minute: either no runner has their version, or there are too few runners.",
	}
	return reads(command, func(ctx context.Context, s *session, _ []string) error {
		now, err := poll(ctx, s.store)
		if err != nil {
			return err
		}
		views := waiting(now)
		held, since, err := s.heldUp(ctx, parkedUntil, now.whole.Now.Add(-triage.LongWaiting))
		if err != nil {
			return err
		}
		if held > 0 {
			views = append(views, waitingView{"messages that can't be published", "relay", held, instant(since), "oncebox outbox parked"})
		}
		rows := table{{"WHAT", "WHOSE", "COUNT", "SINCE", "NEXT"}}
		for i := range views {
			one := &views[i]
			one.Next = s.here(one.Next)
			rows = append(rows, []any{one.What, one.Whose, one.Count, one.Since, one.Next})
		}
		if err := s.print(views, rows); err != nil || len(views) == 0 {
			return err
		}
		return found("these need an operator; NEXT says how to go on")
	})
}

// waiting returns what top marks, starting with what may cost money. It leaves out parked messages, which its
// caller lists once they have waited for a while.
func waiting(now look) []waitingView {
	views := []waitingView{}
	for _, one := range triage.Needs(now.whole, now.outbox, now.reports) {
		if one.Kind == triage.BlockedMessages {
			continue
		}
		what := string(one.Kind)
		if one.Count == 0 { // it is a state, such as a missing relay, and not a number of things
			what = one.What
		}
		views = append(views, waitingView{what, one.Whose, max(one.Count, 1), instant(one.Since), commandOf(one.Next...)})
	}
	return views
}

// commandOf is the line for a shell that runs oncebox with these arguments.
func commandOf(arguments ...string) string {
	words := []string{"oncebox"}
	for _, one := range arguments {
		words = append(words, quoted(one))
	}
	return strings.Join(words, " ")
}

var plainWord = regexp.MustCompile(`^[\w.:/-]+$`)

// quoted quotes a word for the shell, if necessary.
func quoted(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
