package repair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/relay"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

type releaseStore interface {
	letterStore
	store.Base
	store.Releasing
}

const afterRelease = "`oncebox dead drop --consumer NAME --forecast done` removes the letters that have taken effect"

func releaseCommand() *cobra.Command {
	var asNew, send bool
	command := &cobra.Command{
		Use:   "release [letter]...",
		Short: "Let the intents of dead letters run again, and with --send publish their messages",
		Long: "Let the intents of dead letters run with their next delivery. Pass their ids, or select them with\n" +
			"--consumer, --class, --topic and --cause.\n\n" +
			"--send also publishes each message to its topic, oldest first, with its ID, key and headers. Name the\n" +
			"broker by a flag, or in ONCEBOX_NATS_URL, ONCEBOX_KAFKA_BROKERS or ONCEBOX_AMQP_URL. For another\n" +
			"broker, send what `oncebox dead show --payload` prints yourself.\n\n" +
			"A letter stays, since it may be the only copy of its message. Afterwards,\n" + afterRelease + ".\n\n" +
			"A letter is refused if its intent has taken effect through another message, or may have. --as-new\n" +
			"releases it anyway, each time, and its next delivery repeats the effect: a customer may be charged twice.",
		PostRun: func(command *cobra.Command, _ []string) {
			if !send {
				cli.PageOf(command).Note("nothing is sent without --send; `oncebox dead show --payload` prints a message")
			}
			cli.PageOf(command).Note("after a release, %s", afterRelease)
		},
	}
	command.Flags().BoolVar(&asNew, "as-new", false, "release intents even if they have taken effect, or may have")
	command.Flags().BoolVar(&send, "send", false, "also publish the messages")
	sender := relay.NewSender(command)
	ready := func(context.Context, *cli.Session, releaseStore, [][16]byte) error { return nil }
	run := lettersOrder(command, "released", new(redriving), ready, func(ctx context.Context, st releaseStore, asked store.LetterOrder, dry bool) (time.Duration, error) {
		order := store.RedriveOrder{LetterOrder: asked, AsNew: asNew, Dry: dry}
		if send {
			return 0, releaseAndSend(ctx, st, order, sender)
		}
		return 0, st.ReleaseLetter(ctx, order)
	}).RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		if !send && slices.ContainsFunc([]string{"kafka", "nats", "amqp"}, command.Flags().Changed) {
			return cli.WrongUse("a broker is named, but --send is missing")
		}
		defer sender.Close()
		return run(command, args)
	}
	return command
}

// releaseAndSend releases nothing while the broker is out of reach. If it ends in between, it can be repeated.
func releaseAndSend(ctx context.Context, st releaseStore, order store.RedriveOrder, sender *relay.Sender) error {
	letter, err := st.FindLetter(ctx, order.Letter)
	if err != nil {
		return err
	}
	now, err := st.Now(ctx)
	if err != nil {
		return err
	}
	send, err := sender.Prepare(ctx, letter, now)
	if err != nil {
		return err
	}
	if err := st.ReleaseLetter(ctx, order); err != nil || order.Dry {
		return err
	}
	if err := send(); err != nil {
		return fmt.Errorf("letter %s is released, but the broker has not confirmed its message: %w", letterID(order.Letter), err)
	}
	return nil
}

// runAgain returns the subcommand of `oncebox dead` that lets a letter's intent run again on the session's store.
func runAgain(s *cli.Session) string {
	if triage.Releases(roles.Of(s.Roles())) {
		return "release"
	}
	return "redrive"
}
