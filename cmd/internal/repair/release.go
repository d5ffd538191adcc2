package repair

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/relay"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

type releaseStore interface {
	letterStore
	store.Base
	store.Releasing
}

var afterRelease = "`" + repair.Line(repair.Drop{Letters: repair.Letters{Selection: triage.Selection{Consumer: "NAME", Prospect: store.AlreadyDone}}}) +
	"` removes the letters that have taken effect"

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
	run := lettersOrder[releaseStore](command, "released", func(by repair.Order, which repair.Letters) repair.LetterAction {
		action := repair.Release{Order: by, Letters: which, AsNew: asNew}
		if send {
			action.Sender = sender
		}
		return action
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
