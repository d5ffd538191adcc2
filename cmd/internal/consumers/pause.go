package consumers

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

type pausing interface {
	store.Watched
	store.Lifecycle
}

// changeView is the result of `oncebox consumers resume`.
type changeView struct {
	Consumer string `json:"consumer"`
	State    string `json:"state"`
}

func (v changeView) String() string { return fmt.Sprintf("consumer %q %s", v.Consumer, v.State) }

// pausedView is the result of `oncebox consumers pause`.
type pausedView struct {
	changeView
	PausedAt cli.Instant `json:"paused_at"`
	DropsAt  cli.Instant `json:"broker_drops_at"`
	Limit    string      `json:"broker_limit,omitempty"`
	Sagas    string      `json:"sagas,omitempty"`
}

func pauseCommand() *cobra.Command {
	return cli.Changes(&cobra.Command{
		Use: "pause <consumer>", Short: "Stop a consumer of a service in all its processes, until it is resumed", Args: cobra.ExactArgs(1),
		Long: "Stop a consumer of a service in all its processes, until it is resumed.\n\n" +
			"After 5 seconds no handler of it starts, also after a restart. Running handlers finish, and the rest\n" +
			"of the service goes on. Its messages and retries wait in order, and use up no attempt.\n\n" +
			"The command says which sagas will turn back, and when the broker will drop unread messages.\n" +
			"`oncebox stuck` warns before that, and before a provider forgets a call whose retry waits.",
	}, pause)
}

func pause(ctx context.Context, s *cli.Session, _ pausing, o cli.Order, args []string) error {
	own, err := cli.Perform(ctx, s, repair.PauseConsumer{Order: repair.Order{Who: o.Who, Why: o.Why}, Consumer: args[0]}, o.Dry)
	if err != nil {
		return inSession(s, err)
	}
	view := pausedView{changeView{args[0], "is paused"}, cli.Instant(own.Since), cli.Instant(own.DropsAt()), own.Limit(), own.ForSagas(own.Now)}
	switch {
	case !own.Changed:
		view.State = "was paused already"
	case o.Dry:
		view.State = "would be paused"
	default:
		s.Note("after %v no handler of it starts; running ones finish", servicestate.ObeyedWithin)
	}
	parts := []any{view.String(), own.Outlook(own.Now)}
	if view.Sagas != "" {
		parts = append(parts, view.Sagas)
	}
	return s.Print(view, parts...)
}

func resumeCommand() *cobra.Command {
	return cli.Changes(&cobra.Command{
		Use: "resume <consumer>", Short: "Let a paused consumer go on where it has stopped", Args: cobra.ExactArgs(1),
		Long: "Let a paused consumer go on where it has stopped, within 5 seconds.\n\n" +
			"`oncebox trail` shows who has paused it, and why.",
	}, resume)
}

func resume(ctx context.Context, s *cli.Session, _ pausing, o cli.Order, args []string) error {
	wasPaused, err := cli.Perform(ctx, s, repair.ResumeConsumer{Order: repair.Order{Who: o.Who, Why: o.Why}, Consumer: args[0]}, o.Dry)
	view := changeView{args[0], "is resumed"}
	switch {
	case err != nil:
		return inSession(s, err)
	case !wasPaused:
		view.State = "was not paused"
	case o.Dry:
		view.State = "would be resumed"
	}
	return s.Print(view, view.String())
}
