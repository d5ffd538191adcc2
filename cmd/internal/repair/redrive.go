package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// redriveStore is what it takes to publish letters again, and to tell what other consumers will do with them.
type redriveStore interface {
	letterStore
	store.Operator
	store.Watched
	store.Records
}

func redriveCommand() *cobra.Command {
	var to string
	var asNew, anyway bool
	command := &cobra.Command{
		Use:   "redrive [letter]...",
		Short: "Send dead letters again, oldest first",
		Long: "Send dead letters again, oldest first. Pass their ids, or select them with --consumer, --class,\n" +
			"--topic, --cause and --holding. A letter that has failed again keeps its place. Ids go in your order.\n\n" +
			"If a letter's consumer defers messages, it gets the letter through the database, and nothing is\n" +
			"published. A letter that holds its key runs before the messages behind it.\n\n" +
			"Otherwise a relay publishes the messages, and every consumer of the topic gets them.\n" +
			"Other consumers of oncebox ack them without running. Those of another topic, named by --to, run them\n" +
			"unless they have their claims; the output shows which do.\n\n" +
			"A letter is refused if its intent has taken effect through another message, or may have. --as-new\n" +
			"runs it anyway and repeats the effect: a customer may be charged twice.\n\n" +
			"--forecast and --until refuse letters that have changed since you inspected them. Start with\n" +
			"`oncebox dead causes`, which prints such commands, or with --dry-run.",
	}
	command.Flags().StringVar(&to, "to", "", "publish to this topic (default: each letter's original topic)")
	command.Flags().BoolVar(&asNew, "as-new", false, "run intents again even if they have taken effect, or may have")
	command.Flags().BoolVar(&anyway, "anyway", false, "continue even if no relay is running to publish the messages")
	return lettersOrder[redriveStore](command, "redriven", func(by repair.Order, which repair.Letters) repair.LetterAction {
		return repair.Redrive{Order: by, Letters: which, To: to, AsNew: asNew, Anyway: anyway}
	})
}

// explainNoRelay adds what to do if err is a [repair.NoRelayError].
func explainNoRelay(s *cli.Session, err error) error {
	switch missing, ok := errors.AsType[repair.NoRelayError](err); {
	case !ok:
		return err
	case missing.Lapse != "":
		return fmt.Errorf("%w: schedule that call once a minute, or use --anyway and call it yourself", err)
	}
	return fmt.Errorf("%w: start one, or use --anyway and then `%s`", err, s.Here("oncebox relay"))
}

func dropLettersCommand() *cobra.Command {
	command := &cobra.Command{
		Use:   "drop [letter]...",
		Short: "Permanently remove dead letters, with their messages",
		Long: "Permanently remove dead letters, with their messages. Pass their ids, or select them with\n" +
			"--consumer, --class, --topic, --cause and --holding. Their claims stay until their retention ends,\n" +
			"so a redelivered message is dead-lettered again. If a letter holds its key, the messages behind it\n" +
			"run without it.",
	}
	return lettersOrder[letterStore](command, "dropped", func(by repair.Order, which repair.Letters) repair.LetterAction {
		return repair.Drop{Order: by, Letters: which}
	})
}

// chosenLetters parses the named letters, and requires either these or a selection.
func chosenLetters(which triage.Selection, named []string) (repair.Letters, error) {
	chosen := repair.Letters{Selection: which}
	switch selected := which.Consumer != "" || which.Class != "" || which.Topic != "" || which.Cause != "" || which.Holding || which.Undone; {
	case selected == (len(named) > 0):
		return chosen, cli.WrongUse("name letters, or select them with --consumer, --class, --topic, --cause, --holding or --undone")
	case !selected && !which.Since.IsZero():
		return chosen, cli.WrongUse("--since cannot be combined with letter ids")
	}
	for _, text := range named {
		id, err := letterNamed(text)
		if err != nil {
			return chosen, err
		}
		chosen.IDs = append(chosen.IDs, id)
	}
	return chosen, nil
}

// lettersView is what became of letters.
type lettersView struct {
	DryRun bool `json:"dry_run"`
	Done   int  `json:"done"`
	Kept   int  `json:"kept_back"`
	// Direct counts those of Done that go through the database, to their own consumer.
	Direct  int             `json:"direct"`
	Gone    int             `json:"gone"`
	Refused []refusedLetter `json:"refused"`
	// Others is what other consumers do with messages that are sent again.
	Others *OthersView `json:"others_of_topic,omitempty"`
}

type refusedLetter struct {
	Letter string `json:"letter"`
	Why    string `json:"why"`
}

// lettersOrder sets up a command that changes letters, on a store with the roles R.
func lettersOrder[R letterStore](command *cobra.Command, done string, action func(repair.Order, repair.Letters) repair.LetterAction) *cobra.Command {
	var flags letterFlags
	var rate float64
	var limit int
	flags.add(command)
	command.Flags().IntVar(&limit, "limit", 0, "maximum number of letters, oldest first; use 1 to try one (default all)")
	command.Flags().Float64Var(&rate, "rate", 50, "maximum letters per second")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ R, o cli.Order, args []string) error {
		which, err := flags.selection()
		if err != nil {
			return err
		}
		if limit < 1 && command.Flags().Changed("limit") {
			return cli.WrongUse("--limit is less than 1")
		}
		chosen, err := chosenLetters(which, args)
		if err != nil {
			return err
		}
		chosen.Limit = limit
		return letterPace{s, o.Dry, rate}.change(ctx, action(orderOf(o), chosen), which.Consumer, done)
	})
}

// letterPace changes letters no faster than rate, and reports its progress.
type letterPace struct {
	session *cli.Session
	dry     bool
	rate    float64
}

// change does an action and prints the result. consumer is the one that the action selects, or empty.
func (p letterPace) change(ctx context.Context, action repair.LetterAction, consumer, done string) error {
	s := p.session
	run, err := action.Start(ctx, s.Roles(), p.dry)
	if err == nil && run.Len() == 0 {
		err = s.Knows(ctx, consumer)
	}
	if err != nil {
		return explainNoRelay(s, err)
	}
	if err := p.steps(ctx, run); err != nil {
		return err
	}
	view := viewOfRun(run, p.dry)
	return view.print(s, done, view)
}

func (p letterPace) steps(ctx context.Context, run *repair.LetterRun) error {
	if p.rate <= 0 || p.rate > 10_000 {
		return cli.WrongUse("--rate is not between 0 and 10000")
	}
	run.KeyOf = keyOfLetter
	pace := time.NewTicker(time.Duration(float64(time.Second) / p.rate))
	defer pace.Stop()
	told := time.Now()
	for i := range run.Len() {
		if i > 0 && !p.dry {
			select {
			case <-pace.C:
			case <-ctx.Done():
			}
		}
		if err := run.Step(ctx, i); err != nil && !repair.IsRefusal(err) {
			return fmt.Errorf("after %d of %s: %w", i, cli.Counted(run.Len(), "letter"), err)
		}
		if time.Since(told) >= time.Second {
			told = time.Now()
			p.session.Note("%d of %d, %d refused", i+1, run.Len(), len(run.Result.Refused))
		}
	}
	return nil
}

func viewOfRun(run *repair.LetterRun, dry bool) lettersView {
	result := run.Result
	view := lettersView{dry, result.Done, result.Kept, result.Direct, result.Gone, []refusedLetter{}, viewOfOthers(result.Readers)}
	for _, one := range result.Refused {
		why := strings.Replace(one.Err.Error(), "the store's MaxMessageBytes", "see --max-message-bytes", 1)
		view.Refused = append(view.Refused, refusedLetter{letterID(one.ID), why})
	}
	return view
}

// print prints a summary followed by more. With --json it prints view, which contains v.
func (v *lettersView) print(s *cli.Session, done string, view any, more ...any) error {
	said := fmt.Sprintf("%d %s", v.Done, done)
	if v.DryRun {
		said = fmt.Sprintf("%d would be %s", v.Done, done)
	}
	if v.Kept > 0 {
		said += fmt.Sprintf(", %d of them kept back for up to %v: the broker would drop them as duplicates", v.Kept, store.Resending)
	}
	if v.Direct > 0 {
		said += fmt.Sprintf("; %d through the database to their own consumer only, without a relay", v.Direct)
	}
	if v.Gone > 0 {
		said += "; " + cli.Agreeing(v.Gone, "is gone: another operator has handled it", "are gone: another operator has handled them")
	}
	parts := append([]any{said}, more...)
	if len(v.Refused) > 0 {
		rows := cli.Table{{"REFUSED", "WHY"}}
		for _, one := range v.Refused {
			rows = append(rows, []any{one.Letter, one.Why})
		}
		parts = append(parts, rows)
	}
	if v.Others != nil {
		parts = append(parts, v.Others.parts()...)
	}
	if err := s.Print(view, parts...); err != nil {
		return err
	}
	if len(v.Refused) > 0 {
		return cli.Found("%s refused", cli.Agreeing(len(v.Refused), "letter is", "letters are"))
	}
	return nil
}
