package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func redriveCommand() *cobra.Command {
	var to string
	var asNew, anyway bool
	command := &cobra.Command{
		Use:   "redrive [letter]...",
		Short: "Publish dead letters again, oldest first",
		Long: "Publish dead letters again, oldest first. Pass their ids, or select them with --consumer, --class,\n" +
			"--topic and --cause. A relay publishes the messages, and every consumer of the topic gets them.\n" +
			"Other consumers of oncebox ack them without running. Those of an earlier release, and those of another\n" +
			"topic named by --to, go by their claims: the output shows what these say.\n\n" +
			"A letter is refused if its intent has taken effect through another message, or may have. --as-new\n" +
			"runs it anyway and repeats the effect: a customer may be charged twice.\n\n" +
			"--forecast and --until refuse letters that have changed since you inspected them. Start with\n" +
			"`oncebox dead causes`, which prints such commands, or with --dry-run.",
	}
	command.Flags().StringVar(&to, "to", "", "publish to this topic (default: each letter's original topic)")
	command.Flags().BoolVar(&asNew, "as-new", false, "run intents again even if they have taken effect, or may have")
	command.Flags().BoolVar(&anyway, "anyway", false, "continue even if no relay is running to publish the messages")
	return lettersOrder(command, "redriven", func(ctx context.Context, s *session) error {
		return relayAlive(ctx, s, anyway)
	}, func(ctx context.Context, s *session, asked store.LetterOrder, dry bool) (kept time.Duration, err error) {
		return s.redrive(ctx, store.RedriveOrder{LetterOrder: asked, Topic: to, AsNew: asNew, Dry: dry})
	})
}

// relayAlive returns an error if no relay is running, unless anyway is set.
func relayAlive(ctx context.Context, s *session, anyway bool) error {
	if anyway {
		return nil
	}
	state, err := s.store.State(ctx)
	if err == nil && state.Relays == 0 {
		err = fmt.Errorf("no relay is alive, so nothing would be sent: start one, or use --anyway and then `%s`", s.here("oncebox relay"))
	}
	return err
}

func dropLettersCommand() *cobra.Command {
	command := &cobra.Command{
		Use:   "drop [letter]...",
		Short: "Permanently remove dead letters, with their messages",
		Long: "Permanently remove dead letters, with their messages. Pass their ids, or select them with\n" +
			"--consumer, --class, --topic and --cause. Their claims stay until their retention ends, so a\n" +
			"redelivered message is dead-lettered again.",
	}
	ready := func(context.Context, *session) error { return nil }
	return lettersOrder(command, "dropped", ready, func(ctx context.Context, s *session, asked store.LetterOrder, dry bool) (time.Duration, error) {
		if !dry {
			return 0, s.store.DropLetter(ctx, asked)
		}
		letter, err := s.store.FindLetter(ctx, asked.Letter)
		if err != nil {
			return 0, err
		}
		now, err := s.store.Forecast(ctx, []store.StoredLetter{letter})
		if err != nil {
			return 0, err
		}
		return 0, asked.Holds(letter, now[0].Prospect)
	})
}

// chosenLetters returns the named letters, or the selected ones oldest first. It reads all before any is changed, so
// that a letter that fails again is not processed twice.
func (s *session) chosenLetters(ctx context.Context, which triage.Selection, named []string) (ids [][16]byte, err error) {
	switch selected := which.Consumer != "" || which.Class != "" || which.Topic != "" || which.Cause != ""; {
	case selected == (len(named) > 0):
		return nil, wrongUse("name letters, or select them with --consumer, --class, --topic or --cause")
	case selected:
		err = s.eachLetter(ctx, which, allLetters, func(one store.Forecast) { ids = append(ids, one.Letter.ID) })
		slices.Reverse(ids)
		return ids, err
	case !which.Since.IsZero():
		return nil, wrongUse("--since cannot be combined with letter ids")
	}
	for _, text := range named {
		id, err := letterNamed(text)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// lettersView is what became of letters.
type lettersView struct {
	DryRun  bool            `json:"dry_run"`
	Done    int             `json:"done"`
	Kept    int             `json:"kept_back"`
	Gone    int             `json:"gone"`
	Refused []refusedLetter `json:"refused"`
	// Others is what other consumers do with messages that are sent again.
	Others *othersView `json:"others_of_topic,omitempty"`
}

type refusedLetter struct {
	Letter string `json:"letter"`
	Why    string `json:"why"`
}

// lettersOrder is a command that does something to letters one by one, no faster than --rate.
func lettersOrder(
	command *cobra.Command, done string,
	ready func(ctx context.Context, s *session) error,
	run func(ctx context.Context, s *session, asked store.LetterOrder, dry bool) (kept time.Duration, err error),
) *cobra.Command {
	var flags letterFlags
	var rate float64
	var limit int
	flags.add(command)
	command.Flags().IntVar(&limit, "limit", 0, "maximum number of letters, oldest first; use 1 to try one (default all)")
	command.Flags().Float64Var(&rate, "rate", 50, "maximum letters per second")
	return changes(command, func(ctx context.Context, s *session, o order, args []string) error {
		which, err := flags.selection()
		if err != nil {
			return err
		}
		if limit < 1 && command.Flags().Changed("limit") {
			return wrongUse("--limit is less than 1")
		}
		ids, err := s.chosenLetters(ctx, which, args)
		if err != nil {
			return err
		}
		ids = ids[:min(len(ids), cmp.Or(limit, allLetters))]
		if !o.dry {
			if err := ready(ctx, s); err != nil {
				return err
			}
		}
		view := lettersView{DryRun: o.dry, Refused: []refusedLetter{}}
		err = view.each(ctx, s, rate, ids, func(id [16]byte) (time.Duration, error) {
			return run(ctx, s, store.LetterOrder{Letter: id, Who: o.who, Why: o.why, Expect: which.Prospect, Until: which.Until}, o.dry)
		})
		if err != nil {
			return err
		}
		view.Others = s.othersOfTopics()
		return view.print(s, done, view)
	})
}

// each does something to letters one by one, no faster than rate.
func (v *lettersView) each(ctx context.Context, s *session, rate float64, ids [][16]byte, run func(id [16]byte) (kept time.Duration, err error)) error {
	if rate <= 0 || rate > 10_000 {
		return wrongUse("--rate is not between 0 and 10000")
	}
	pace := time.NewTicker(time.Duration(float64(time.Second) / rate))
	defer pace.Stop()
	told := time.Now()
	for i, id := range ids {
		if i > 0 && !v.DryRun {
			select {
			case <-pace.C:
			case <-ctx.Done():
			}
		}
		kept, err := run(id)
		if err = v.note(id, kept, err); err != nil {
			return fmt.Errorf("after %d of %d letters: %w", i, len(ids), err)
		}
		if time.Since(told) >= time.Second {
			told = time.Now()
			s.note("%d of %d, %d refused", i+1, len(ids), len(v.Refused))
		}
	}
	return nil
}

// note counts the result for a letter. It returns errors that are not specific to the letter.
func (v *lettersView) note(id [16]byte, kept time.Duration, err error) error {
	switch {
	case errors.Is(err, store.ErrNoLetter):
		v.Gone++
	case errors.Is(err, store.ErrClaimTaken), errors.Is(err, store.ErrKeyTaken), errors.Is(err, store.ErrMessage), errors.Is(err, store.ErrChanged):
		v.Refused = append(v.Refused, refusedLetter{letterID(id), err.Error()})
	case err != nil:
		return err
	default:
		v.Done++
		if kept > 0 {
			v.Kept++
		}
	}
	return nil
}

// print prints a summary followed by more. With --json it prints view, which contains v.
func (v *lettersView) print(s *session, done string, view any, more ...any) error {
	said := fmt.Sprintf("%d %s", v.Done, done)
	if v.DryRun {
		said = fmt.Sprintf("%d would be %s", v.Done, done)
	}
	if v.Kept > 0 {
		said += fmt.Sprintf(", %d of them kept back for up to %v: the broker would drop them as duplicates", v.Kept, store.Resending)
	}
	if v.Gone > 0 {
		said += fmt.Sprintf("; %d are gone: another operator has handled them", v.Gone)
	}
	parts := append([]any{said}, more...)
	if len(v.Refused) > 0 {
		rows := table{{"REFUSED", "WHY"}}
		for _, one := range v.Refused {
			rows = append(rows, []any{one.Letter, one.Why})
		}
		parts = append(parts, rows)
	}
	if v.Others != nil {
		parts = append(parts, v.Others.parts()...)
	}
	if err := s.print(view, parts...); err != nil {
		return err
	}
	if len(v.Refused) > 0 {
		return found("%d letters are refused", len(v.Refused))
	}
	return nil
}
