package repair

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

type releaseStore interface {
	letterStore
	store.Releasing
}

const afterRelease = "send what `oncebox dead show --payload` prints to its topic yourself; `oncebox dead drop LETTER --forecast done` removes the letter once that has succeeded"

func releaseCommand() *cobra.Command {
	var asNew bool
	command := &cobra.Command{
		Use:   "release [letter]...",
		Short: "Let the intents of dead letters run with their next delivery",
		Long: "Let the intents of dead letters run with their next delivery. Pass their ids, or select them with\n" +
			"--consumer, --class, --topic and --cause.\n\n" +
			"Nothing is sent, and a letter stays, since it may be the only copy of its message. Afterwards,\n" + afterRelease + ".\n\n" +
			"A letter is refused if its intent has taken effect through another message, or may have. --as-new\n" +
			"releases it anyway, and its next delivery repeats the effect: a customer may be charged twice.",
		PostRun: func(command *cobra.Command, _ []string) {
			cli.PageOf(command).Note("after a release, %s", afterRelease)
		},
	}
	command.Flags().BoolVar(&asNew, "as-new", false, "release intents even if they have taken effect, or may have")
	ready := func(context.Context, *cli.Session, releaseStore, [][16]byte) error { return nil }
	return lettersOrder(command, "released", new(redriving), ready, func(ctx context.Context, st releaseStore, asked store.LetterOrder, dry bool) (time.Duration, error) {
		return 0, st.ReleaseLetter(ctx, store.RedriveOrder{LetterOrder: asked, AsNew: asNew, Dry: dry})
	})
}

// runAgain returns the subcommand of `oncebox dead` that lets a letter's intent run again on the session's store.
func runAgain(s *cli.Session) string {
	if st, _ := cli.Role[store.Base](s); triage.Releases(st) { // every store has that role
		return "release"
	}
	return "redrive"
}
