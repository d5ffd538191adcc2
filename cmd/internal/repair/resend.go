package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// outageGroup identifies a group of dead letters or dead messages with one cause.
type outageGroup struct {
	// Consumer is empty for relays.
	Consumer string `json:"consumer,omitempty"`
	Topic    string `json:"topic"`
	Cause    string `json:"cause"`
}

type groupView struct {
	outageGroup
	Messages int `json:"messages"`
}

// resendView is what became of dead letters and dead messages caused by an outage.
type resendView struct {
	lettersView
	Groups []groupView `json:"groups"`
	// Skipped counts skipped outbox messages that were not resent. Others counts failures not caused by an outage.
	Skipped int `json:"skipped"`
	Others  int `json:"others"`
}

// ResendCommand returns `oncebox resend`.
func ResendCommand() *cobra.Command {
	r := resending{count: make(map[outageGroup]int)}
	command := &cobra.Command{
		Use: "resend", Short: "Resend dead letters and dead messages caused by an outage", Args: cli.NoArguments,
		Long: "Resend dead letters and dead messages caused by an outage: a missing grant, a locked table, a\n" +
			"pooler, a read-only database, a full stream, a recreated topic or a Redis replica. Earlier releases\n" +
			"counted these faults against messages.\n\n" +
			"It selects dead letters of class exhausted, and dead outbox messages, by their stored errors. Start\n" +
			"with --dry-run, and fix each CAUSE first.\n\n" +
			"Letters are sent as by `oncebox dead redrive`: an intent that has taken effect is refused. Unless its\n" +
			"consumer defers messages, every consumer of the topic gets the message.\n" +
			"Other consumers of oncebox ack it without running. Those of an\n" +
			"earlier release run it unless they have its claim; the output shows which do. Outbox messages are sent as by\n" +
			"`oncebox outbox retry`, with their original ids.",
	}
	flags := command.Flags()
	flags.StringVar(&r.topic, "topic", "", "only messages of this topic")
	flags.BoolVar(&r.skipped, "skipped", false, "also resend outbox messages that an operator or relay skipped; they arrive out of order")
	flags.BoolVar(&r.anyway, "anyway", false, "continue even if no relay is running to publish the messages")
	flags.Float64Var(&r.rate, "rate", 50, "maximum letters per second")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st redriveStore, o cli.Order, _ []string) error {
		r.Session, r.store, r.order = s, st, o
		r.view = resendView{lettersView: lettersView{DryRun: o.Dry, Refused: []refusedLetter{}}, Groups: []groupView{}}
		if err := r.letters(ctx); err != nil {
			return err
		}
		if err := r.parked(ctx); err != nil {
			return err
		}
		return r.print()
	})
}

// resending is one run of the command.
type resending struct {
	*cli.Session
	redriving
	store   redriveStore
	order   cli.Order
	topic   string
	skipped bool
	anyway  bool
	rate    float64
	count   map[outageGroup]int
	view    resendView
}

// chosen reports whether a message should be resent, and returns its group.
func (r *resending) chosen(consumer, topic, text string) (group outageGroup, is bool) {
	if r.topic != "" && r.topic != topic {
		return group, false
	}
	cause, is := outageIn(text)
	if !is {
		r.view.Others++
	}
	return outageGroup{consumer, topic, cause}, is
}

// letters redrives dead letters, oldest first. It reads all before any is changed, so that a letter that fails again
// is not redriven twice.
func (r *resending) letters(ctx context.Context) error {
	groups := make(map[[16]byte]outageGroup)
	ids, err := oldestFirst(ctx, r.Session, r.store, triage.Selection{Class: dedup.ClassExhausted}, func(forecast store.Forecast) (is bool) {
		one := forecast.Letter
		groups[one.ID], is = r.chosen(one.Consumer.Name, one.Topic, one.Reason)
		return is
	})
	if err != nil {
		return err
	}
	if !r.order.Dry && !r.anyway {
		if err := relayAlive(ctx, r.Session, r.store, func(outbox store.OutboxState) (bool, error) {
			if outbox.Dead > 0 || r.skipped {
				return true, nil
			}
			return publishesAny(ctx, r.store, ids, "")
		}); err != nil {
			return err
		}
	}
	return r.view.each(ctx, r.Session, r.rate, ids, func(id [16]byte) (time.Duration, error) {
		kept, err := r.redrive(ctx, r.store, store.RedriveOrder{
			LetterOrder: store.LetterOrder{Letter: id, Who: r.order.Who, Why: r.order.Why}, Dry: r.order.Dry,
		})
		if err == nil {
			r.count[groups[id]]++
		}
		return kept, err
	})
}

// parked retries dead messages of the outbox.
func (r *resending) parked(ctx context.Context) error {
	var failed error
	err := eachParked(ctx, r.store, 0, true, func(one store.ParkedMessage) bool {
		group, is := r.chosen("", one.Topic, one.Error)
		if !is {
			return true
		}
		if one.Released && !r.skipped {
			r.view.Skipped++
			return true
		}
		if !r.order.Dry {
			failed = r.store.RetryParked(ctx, store.Order{Number: one.Number, Who: r.order.Who, Why: r.order.Why})
		}
		switch {
		case errors.Is(failed, store.ErrNotParked):
			failed = nil
			r.view.Gone++
		case failed == nil:
			r.view.Done++
			r.count[group]++
		}
		return failed == nil
	})
	if err = cmp.Or(failed, err); err != nil {
		return fmt.Errorf("after %s: %w", cli.Counted(r.view.Done, "message"), err)
	}
	return nil
}

func (r *resending) print() error {
	for group, messages := range r.count {
		r.view.Groups = append(r.view.Groups, groupView{group, messages})
	}
	slices.SortFunc(r.view.Groups, func(a, b groupView) int {
		return cmp.Or(cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Cause, b.Cause))
	})
	rows, parts := cli.Table{{"FAILED IN", "TOPIC", "CAUSE", "MESSAGES"}}, []any(nil)
	for _, one := range r.view.Groups {
		rows = append(rows, []any{cmp.Or(one.Consumer, "(relay)"), cli.OrDash(one.Topic), plainCause(one.Cause), one.Messages})
	}
	if r.view.Skipped > 0 {
		r.Note("%s skipped, by people or relays: later messages of the same key have gone on; see --skipped", cli.Agreeing(r.view.Skipped, "more was", "more were"))
	}
	if r.view.Others > 0 {
		r.Note("%d more failed for other reasons; see `oncebox dead list --reasons` and `oncebox outbox parked --dead`", r.view.Others)
	}
	if len(rows) > 1 {
		parts = append(parts, rows)
	}
	r.view.lettersView.Others, r.view.Direct = r.othersOfTopics(), r.direct
	return r.view.print(r.Session, "sent again", r.view, parts...)
}
