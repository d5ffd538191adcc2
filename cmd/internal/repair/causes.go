package repair

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// letterFlags select letters.
type letterFlags struct {
	consumer, class, topic, cause, forecast, since, until string
	holding, undone                                       bool
}

func (f *letterFlags) add(to *cobra.Command) {
	flags := to.Flags()
	flags.StringVar(&f.consumer, "consumer", "", "only letters of this consumer")
	flags.StringVar(&f.class, "class", "", "only letters of this class, such as permanent or exhausted")
	flags.StringVar(&f.topic, "topic", "", "only letters that came from this topic")
	flags.StringVar(&f.cause, "cause", "", "only letters with this cause id, from \"oncebox dead causes\"")
	flags.StringVar(&f.forecast, "forecast", "", "only letters with this forecast, such as runs or done")
	flags.StringVar(&f.since, "since", "", "only letters that last failed at or after this time, as in 2026-01-02T15:04:05Z, or 3d for three days ago")
	flags.StringVar(&f.until, "until", "", "only letters that last failed at or before this time; use it to exclude new arrivals")
	flags.BoolVar(&f.holding, "holding", false, "only letters that hold their ordering key, so that later messages wait")
	flags.BoolVar(&f.undone, "undone", false, "only late events whose saga has ended, and has compensated all its steps")
}

var causeForm = regexp.MustCompile(`^([0-9a-f]{12})?$`)

func (f letterFlags) selection() (which triage.Selection, err error) {
	which = triage.Selection{Consumer: f.consumer, Topic: f.topic, Cause: strings.ToLower(f.cause), Holding: f.holding, Undone: f.undone}
	if !causeForm.MatchString(which.Cause) {
		return which, cli.WrongUse("--cause is not 12 hexadecimal digits; see `oncebox dead causes`")
	}
	if which.Class, err = cli.OneOf("class", f.class, triage.Classes()); err != nil {
		return which, err
	}
	if which.Prospect, err = cli.OneOf("forecast", f.forecast, store.Prospects()); err != nil {
		return which, err
	}
	if which.Since, err = cli.PastFlag("since", f.since); err != nil {
		return which, err
	}
	which.Until, err = cli.PastFlag("until", f.until)
	return which, err
}

type causeView struct {
	Cause     string      `json:"cause"`
	Consumer  string      `json:"consumer"`
	Class     string      `json:"class"`
	Topic     string      `json:"topic"`
	Pattern   string      `json:"pattern"`
	Letters   int         `json:"letters"`
	FirstAt   cli.Instant `json:"first_at"`
	LastAt    cli.Instant `json:"last_at"`
	Forecasts []shareView `json:"forecasts"`
	// Steps are those of sagas to which the letters belong.
	Steps string `json:"steps,omitempty"`
	// Types are those of its messages, as far as they are known.
	Types []string `json:"types,omitempty"`
}

// shareView is the letters of a cause that have one forecast.
type shareView struct {
	Forecast store.Prospect `json:"forecast"`
	Letters  int            `json:"letters"`
	// Next is the command for just these.
	Next string `json:"next"`

	words repair.Words
}

func causesCommand() *cobra.Command {
	var flags letterFlags
	var limit int
	command := &cobra.Command{
		Use: "causes", Short: "Group dead letters by error, and forecast what a redrive would do", Args: cli.NoArguments,
		Long: "Group the newest 10,000 dead letters by error, and forecast what a redrive would do. It only reads.\n\n" +
			"In errors, quoted text and words with a digit or an @ are replaced by #, except for the SQLSTATE,\n" +
			"HTTP statuses, and the names of tables, constraints, types and fields. The rest is shown, and may\n" +
			"reveal message contents. The suggested commands select only the letters shown, not later ones.",
	}
	flags.add(command)
	command.Flags().IntVar(&limit, "limit", 20, "maximum number of causes to list")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ triage.Letters, _ []string) error {
		which, err := flags.selection()
		if err != nil {
			return err
		}
		if limit < 1 {
			return cli.WrongUse("--limit is less than 1")
		}
		causes, older, err := triage.Causes(ctx, s.Roles(), which)
		if err == nil && len(causes) == 0 {
			if err = s.Knows(ctx, which.Consumer); err == nil {
				return s.Print([]causeView{}, "no dead letters")
			}
		}
		if err != nil {
			return err
		}
		if older {
			s.Note("these are the newest %d letters; for older ones see --until and --consumer", triage.Newest)
		}
		if len(causes) > limit {
			s.Note("there are %d causes; see --limit", len(causes))
		}
		contracts, err := triage.ContractsOf(ctx, s.Roles())
		if err != nil {
			return err
		}
		var views []causeView
		var lines []any
		for _, cause := range causes[:min(limit, len(causes))] {
			view, err := viewOfCause(ctx, s, cause, which.Holding)
			if err != nil {
				return err
			}
			view.Types = contracts.TypesOf(cause.Forecasts)
			views, lines = append(views, view), append(append(lines, ""), view.lines()...)
		}
		return s.Print(views, lines[1:]...)
	})
}

func viewOfCause(ctx context.Context, s *cli.Session, cause triage.Cause, holding bool) (causeView, error) {
	view := causeView{
		Cause: cause.ID, Consumer: cause.Consumer, Class: string(cause.Class), Topic: cause.Topic, Pattern: cause.Pattern,
		Letters: len(cause.Forecasts), FirstAt: cli.Instant(cause.First), LastAt: cli.Instant(cause.Last), Steps: cause.Steps(),
	}
	var undone, rest []store.Forecast
	for _, one := range cause.Forecasts {
		switch is, err := triage.IsUndone(ctx, s.Roles(), one.Letter); {
		case err != nil:
			return view, err
		case is:
			undone = append(undone, one)
		default:
			rest = append(rest, one)
		}
	}
	if len(undone) > 0 {
		which := cause.Selection("")
		which.Holding, which.Undone = holding, true
		next := s.Here(repair.Line(repair.Drop{Letters: repair.Letters{Selection: which}})) + ` --why ""`
		view.Forecasts = append(view.Forecasts, shareView{undone[0].Prospect, len(undone), next, repair.UndoneWords})
	}
	for _, share := range triage.Shares(rest) {
		which := cause.Selection(share.Prospect)
		which.Holding = holding
		action := repair.ForCause(s.Roles(), share.Forecasts[0], repair.Letters{Selection: which}).Action
		next := s.Here(repair.Line(action))
		if _, ok := action.(repair.LetterAction); ok {
			next += ` --why ""`
		}
		view.Forecasts = append(view.Forecasts, shareView{share.Prospect, len(share.Forecasts), next, repair.WordsFor(share.Forecasts[0])})
	}
	return view, nil
}

func (v causeView) lines() []any {
	lines := []any{
		fmt.Sprintf("%d × %s", v.Letters, cli.OrDash(parked.Plainly(v.Pattern))),
		fmt.Sprintf("  %s, topic %s, %s, %v to %v", v.Consumer, cli.OrDash(v.Topic), v.Class, v.FirstAt, v.LastAt),
	}
	if len(v.Types) > 0 {
		lines = append(lines, "  of type "+strings.Join(v.Types, ", "))
	}
	if v.Steps != "" {
		lines = append(lines, "  "+v.Steps)
	}
	for _, share := range v.Forecasts {
		lines = append(lines, fmt.Sprintf("  %d %s. %s", share.Letters, share.words.Short, share.words.Why), "    "+share.Next)
	}
	return lines
}
