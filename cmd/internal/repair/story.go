package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/internal/triage/search"
	"github.com/oncebox/oncebox/store"
)

type momentView struct {
	At   cli.Instant `json:"at"`
	What string      `json:"what"`
}

// storyView is one intent, or all that a search has found.
type storyView struct {
	// Claim is that of the first intent, or empty if only sagas or letters without a key were found.
	Claim   string       `json:"claim"`
	Moments []momentView `json:"moments"`
	Letters []letterView `json:"letters"`
	// The rest is set by a search.
	Found        []matchView `json:"found,omitempty"`
	NotHandledBy []string    `json:"not_handled_by,omitempty"`
	Unsure       []missView  `json:"unsure,omitempty"`
}

type matchView struct {
	Consumer string `json:"consumer"`
	Type     string `json:"type,omitempty"`
	State    string `json:"state"`
	// Next shows more.
	Next string `json:"next"`
}

type missView struct {
	Consumer string   `json:"consumer"`
	Why      []string `json:"why"`
}

// StoryCommand returns `oncebox story`.
func StoryCommand() *cobra.Command {
	var of cli.KeyFlags
	command := &cobra.Command{
		Use: "story [claim id]", Short: "Say what happened to a key, such as an order, in every consumer and saga", Args: cli.OneClaim,
		Long: "Say what happened to a key: who has handled it, its payments, its retries, its dead letters, its saga\n" +
			"and its repairs. Errors are masked as in `oncebox dead causes`.\n\n" +
			"Send the key on standard input, which keeps it out of the list of processes. Every consumer and\n" +
			"type is searched, and the answer says where a search can't be sure. Or pass a claim id from the log.\n" +
			"The exit status is 1 if nothing is found.",
		Example: "  printf %s '17' | oncebox story\n  printf %s '17' | oncebox story --consumer billing --scope acme   # of one tenant",
	}
	of.Add(command)
	command.Flags().Lookup("consumer").Usage = "search only this consumer or saga"
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ triage.Stories, args []string) error {
		if len(args) > 0 {
			id, err := cli.ClaimNamed(args[0])
			if err != nil {
				return err
			}
			return tellClaim(ctx, s, id)
		}
		key, err := of.Key(command)
		if err != nil {
			return err
		}
		key.ID = strings.Trim(strings.TrimPrefix(key.ID, "\ufeff"), " \t") // no key has these, but a copied one may
		if of.Consumer() != "" {                                           // its flags may name a key that no contract tells
			id, err := of.ClaimOf(key)
			if err == nil {
				err = tellClaim(ctx, s, id)
			}
			if !errors.Is(err, store.ErrNoClaim) {
				return err
			}
		}
		return tellKey(ctx, s, key, of.Consumer())
	})
}

func tellClaim(ctx context.Context, s *cli.Session, id dedup.ClaimID) error {
	story, err := triage.StoryOf(ctx, s.Roles(), id)
	if err != nil {
		return err
	}
	if len(story.Moments()) == 0 {
		return fmt.Errorf("claim %s: %w: nothing is stored under this id, which may have been forgotten since", id, store.ErrNoClaim)
	}
	view, parts, err := viewOfMatches(ctx, s, search.Match{Claim: id, Story: story})
	if err != nil {
		return err
	}
	return s.Print(view, parts...)
}

func tellKey(ctx context.Context, s *cli.Session, key dedup.Key, consumer string) error {
	if _, err := cli.Role[store.Watched](s); err != nil {
		return err
	}
	answer, err := search.Run(ctx, s.Roles(), key, consumer)
	if err != nil {
		return err
	}
	if len(answer.Matches) == 0 {
		return notFound(ctx, s, answer, consumer)
	}
	view, story, err := viewOfMatches(ctx, s, answer.Matches...)
	if err != nil {
		return err
	}
	found := cli.Table{{"WHOSE", "TYPE", "STATE", "NEXT"}}
	for _, one := range answer.Matches {
		match := matchView{one.Whose, one.Type, one.State(), s.Here(repair.Line(lookAt(one)))}
		view.Found, found = append(view.Found, match), append(found, []any{match.Consumer, cli.OrDash(match.Type), match.State, match.Next})
	}
	parts := append([]any{found, ""}, story...)
	view.NotHandledBy = answer.Absent()
	for _, one := range answer.Doubtful() {
		view.Unsure = append(view.Unsure, missView{one.Whose, one.Doubts})
	}
	for _, line := range missesOf(answer) {
		parts = append(parts, line)
	}
	return s.Print(view, parts...)
}

// lookAt returns what shows more of a match.
func lookAt(one search.Match) repair.Action {
	switch {
	case one.Saga != nil:
		return repair.Inspect{View: repair.ViewSaga, Subject: one.Claim.String()}
	case len(one.Story.Letters) > 0:
		return repair.ShowLetter{ID: one.Story.Letters[0].Letter.ID}
	case one.Story.Record != nil:
		return repair.ShowRecord{Claim: one.Claim}
	}
	return repair.Inspect{View: repair.ViewStory, Subject: one.Claim.String()}
}

// viewOfMatches puts the moments of all matches in one order.
func viewOfMatches(ctx context.Context, s *cli.Session, matches ...search.Match) (view storyView, parts []any, err error) {
	contracts, err := triage.ContractsOf(ctx, s.Roles())
	var moments []triage.Moment
	view.Letters = []letterView{}
	for _, one := range matches {
		if view.Claim == "" && one.Saga == nil && !one.Claim.IsZero() {
			view.Claim = one.Claim.String()
		}
		moments = append(moments, one.Moments()...)
		for _, letter := range one.Story.Letters {
			view.Letters, parts = append(view.Letters, viewOfLetter(letter, contracts)), append(parts, "letter "+letterID(letter.Letter.ID)+" "+foretold(letter))
		}
	}
	slices.SortStableFunc(moments, func(a, b triage.Moment) int { return a.At.Compare(b.At) })
	rows := cli.Table{{"AT", "WHAT"}}
	for _, one := range moments {
		view.Moments, rows = append(view.Moments, momentView{cli.Instant(one.At), one.What}), append(rows, []any{cli.Instant(one.At), one.What})
	}
	return view, append([]any{rows}, parts...), err
}

func missesOf(answer search.Answer) (lines []string) {
	if absent := answer.Absent(); len(absent) > 0 {
		lines = append(lines, "not handled by "+strings.Join(absent, ", "))
	}
	for _, one := range answer.Doubtful() {
		lines = append(lines, "can't be sure of "+one.Whose+": "+strings.Join(one.Doubts, "; "))
	}
	return lines
}

// notFound is the error of a search without a match. Of several databases only one gives the error, so each says what it knows as a note.
func notFound(ctx context.Context, s *cli.Session, answer search.Answer, consumer string) error {
	if len(answer.Misses) == 0 {
		if unknown := s.Knows(ctx, consumer); unknown != nil {
			return unknown
		}
		s.Note("nothing of that kind has used this database and schema yet")
	}
	for _, line := range missesOf(answer) {
		s.Note("%s", line)
	}
	verdict := "nothing is found, which proves nothing"
	switch {
	case s.Database != "":
		verdict = "nothing is found; see above what each database can't be sure of"
	case answer.Never() && consumer != "":
		verdict = "it was never handled by this consumer"
	case answer.Never():
		verdict = "it was never handled in this database"
	}
	return fmt.Errorf("%w: %s. %s", store.ErrNoClaim, verdict, search.MayStillCome)
}
