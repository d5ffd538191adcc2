package consumers

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/lifecycle"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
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
}

func pauseCommand() *cobra.Command {
	return cli.Changes(&cobra.Command{
		Use: "pause <consumer>", Short: "Stop a consumer of a service in all its processes, until it is resumed", Args: cobra.ExactArgs(1),
		Long: "Stop a consumer of a service in all its processes, until it is resumed.\n\n" +
			"After 5 seconds no handler of it starts, also after a restart. Running handlers finish, and the rest\n" +
			"of the service goes on. Its messages and retries wait in order, and use up no attempt.\n\n" +
			"The command says when the broker will drop unread messages. `oncebox stuck` warns before that, and\n" +
			"before a provider forgets a call whose retry waits.",
	}, pause)
}

func pause(ctx context.Context, s *cli.Session, st pausing, o cli.Order, args []string) error {
	name := args[0]
	whole, err := st.Overview(ctx)
	if err != nil {
		return err
	}
	pauses, err := triage.PausesOf(ctx, roles.Of(st), whole)
	if err != nil {
		return err
	}
	signed, err := lifecycle.ContractOf(ctx, st, name)
	if err != nil {
		return err
	}
	changed, err := lifecycle.Pause(ctx, roles.Of(st), lifecycle.Order{Consumer: name, Who: o.Who, Why: o.Why, Now: whole.Now, Dry: o.Dry})
	if errors.Is(err, lifecycle.ErrNotInService) {
		if other := refuseOther(ctx, s, st, name); other != nil {
			return other
		}
	}
	if err != nil {
		return err
	}
	own, was := pauses[name]
	if changed || !was {
		own = triage.PauseOf(name, signed, whole, whole.Now)
	}
	view := pausedView{changeView{name, "is paused"}, cli.Instant(own.Since), cli.Instant(own.DropsAt()), own.Limit()}
	switch {
	case !changed:
		view.State = "was paused already"
	case o.Dry:
		view.State = "would be paused"
	default:
		s.Note("after %v no handler of it starts; running ones finish", lifecycle.ObeyedWithin)
	}
	return s.Print(view, view.String(), own.Outlook(whole.Now))
}

func resumeCommand() *cobra.Command {
	return cli.Changes(&cobra.Command{
		Use: "resume <consumer>", Short: "Let a paused consumer go on where it has stopped", Args: cobra.ExactArgs(1),
		Long: "Let a paused consumer go on where it has stopped, within 5 seconds.\n\n" +
			"`oncebox trail` shows who has paused it, and why.",
	}, resume)
}

func resume(ctx context.Context, s *cli.Session, st pausing, o cli.Order, args []string) error {
	whole, err := st.Overview(ctx)
	if err != nil {
		return err
	}
	view := changeView{args[0], "is resumed"}
	switch changed, err := lifecycle.Resume(ctx, roles.Of(st), lifecycle.Order{Consumer: view.Consumer, Who: o.Who, Why: o.Why, Now: whole.Now, Dry: o.Dry}); {
	case err != nil:
		return err
	case !changed:
		if err := refuseOther(ctx, s, st, view.Consumer); err != nil {
			return err
		}
		view.State = "was not paused"
	case o.Dry:
		view.State = "would be resumed"
	}
	return s.Print(view, view.String())
}

// refuseOther returns nil for the name of a consumer. It does not echo an unknown name, which may be a key.
func refuseOther(ctx context.Context, s *cli.Session, st store.Watched, name string) error {
	switch all, err := takeCensus(ctx, st); {
	case err != nil:
		return err
	case all.consumers[name] != nil:
		return nil
	case all.others[name] != "":
		return cli.WrongUse("%q is a %s, and only consumers can be paused", name, all.others[name])
	}
	return cli.WrongUse("there is no such consumer, and jobs and sagas can't be paused; `%s` lists the consumers", s.Here(triage.CommandOf("consumers")))
}
