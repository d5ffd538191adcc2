package repair

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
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
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ bookingStore, o cli.Order, args []string) error {
		which, err := flags.selection()
		if err != nil {
			return err
		}
		action := repair.Book{Order: orderOf(o), Letters: repair.Letters{Selection: which}, Anyway: anyway}
		if len(args) > 0 {
			if action.Letters, err = chosenLetters(which, args); err != nil {
				return err
			}
		}
		return letterPace{s, o.Dry, rate}.change(ctx, action, which.Consumer, "sent to be booked")
	})
}
