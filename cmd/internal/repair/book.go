package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// bookingStore is what it takes to repeat a record and redrive its letter.
type bookingStore interface {
	redriveStore
	store.Resolver
}

func bookCommand() *cobra.Command {
	var flags letterFlags
	var rate float64
	var anyway bool
	command := &cobra.Command{
		Use:   "book [letter]...",
		Short: "Book the payments that went through and were not booked",
		Long: "Book the payments, and other calls, that went through and were not booked. Fix the cause first: see\n" +
			"`oncebox dead causes`. It takes all such letters, oldest first, unless you name or select some.\n\n" +
			"Each gets `oncebox records repeat` and `oncebox dead redrive`: the handler runs again with the same\n" +
			"provider keys, and the provider repeats its answer. Other effects of the handler, such as a mail,\n" +
			"are repeated. A letter is refused after the provider's window, or if no call was recorded.",
	}
	flags.add(command)
	command.Flags().Float64Var(&rate, "rate", 50, "maximum letters per second")
	command.Flags().BoolVar(&anyway, "anyway", false, "continue even if no relay is running to publish the messages")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st bookingStore, o cli.Order, args []string) error {
		which, err := flags.selection()
		if err != nil {
			return err
		}
		var ids [][16]byte
		if len(args) > 0 {
			ids, err = chosenLetters(ctx, s, st, which, args)
		} else {
			ids, err = oldestFirst(ctx, s, st, which, func(one store.Forecast) bool {
				return parked.IsUnbooked(one.Letter.Reason) && one.Prospect != store.AlreadyDone
			})
		}
		if err == nil && !o.Dry && !anyway {
			err = relayAlive(ctx, s, st, func(store.OutboxState) (bool, error) { return publishesAny(ctx, st, ids, "") })
		}
		if err != nil {
			return err
		}
		var sent redriving
		view := lettersView{DryRun: o.Dry, Refused: []refusedLetter{}}
		err = view.each(ctx, s, rate, ids, func(id [16]byte) (time.Duration, error) {
			asked := store.LetterOrder{Letter: id, Who: o.Who, Why: o.Why, Until: which.Until}
			if err := repeatUnbooked(ctx, st, asked, o); err != nil || o.Dry {
				return 0, err
			}
			asked.Expect = store.RunsWithSameKeys
			return sent.redrive(ctx, st, store.RedriveOrder{LetterOrder: asked})
		})
		if err != nil {
			return err
		}
		view.Others, view.Direct = sent.othersOfTopics(), sent.direct
		return view.print(s, "sent to be booked", view)
	})
}

// repeatUnbooked lets the record of a letter run again with the same keys. An interrupted command may have done that.
func repeatUnbooked(ctx context.Context, st bookingStore, asked store.LetterOrder, o cli.Order) error {
	letter, err := st.FindLetter(ctx, asked.Letter)
	if err != nil {
		return err
	}
	if err := asked.Holds(letter, ""); err != nil {
		return err
	}
	one, err := st.FindRecord(ctx, letter.ClaimID)
	if err != nil && !errors.Is(err, store.ErrNoClaim) {
		return err
	}
	repeated := cli.StateOf(one) == "released" && one.Reason == store.Repeated
	if !parked.IsUnbooked(letter.Reason) || !repeated && !isUnbooked(one) {
		return refusedError("it does not wait to be booked; see `oncebox dead show`")
	}
	if _, err := one.Repeatable(); err != nil {
		return refusedError(fmt.Sprintf("%v; book it by hand, then complete record %s", err, one.ClaimID))
	}
	if repeated || o.Dry {
		return nil
	}
	err = st.Resolve(ctx, cli.ResolutionOf(one, store.ResolveRepeated, o), nil)
	if errors.Is(err, dedup.ErrLeaseLost) || errors.Is(err, store.ErrNotRepeatable) {
		return store.ErrChanged
	}
	return err
}

// books reports whether this command is the next step for a letter, on the session's store.
func books(s *cli.Session, one store.Forecast) bool {
	return triage.Unbooked(one) && runAgain(s) == "redrive"
}

// isUnbooked reports whether a record's handler has succeeded, and its writes are missing.
func isUnbooked(one store.RecordState) bool {
	return one.Record.Unresolved(one.Now, 0) && parked.IsUnbooked(one.Reason)
}

// refusedError refuses one letter, and lets the command go on.
type refusedError string

func (e refusedError) Error() string { return string(e) }
func (refusedError) Unwrap() error   { return store.ErrClaimTaken }
