package consumers

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/store"
)

type retiring interface {
	store.Watched
	store.ConsumerRetiring
	store.Repairs
}

// retiredView is the result of `oncebox consumers retire`.
type retiredView struct {
	Consumer string      `json:"consumer"`
	State    string      `json:"state"`
	Letters  int64       `json:"dead_letters"`
	Deferred int64       `json:"deferred"`
	Groups   []groupView `json:"groups"`
}

func retireCommand() *cobra.Command {
	var stream string
	var drop bool
	command := &cobra.Command{
		Use: "retire <consumer or group>", Short: "Declare that a consumer is no longer meant to run", Args: cobra.ExactArgs(1),
		Long: "Declare that a consumer, or a group of a Postgres stream, is no longer meant to run.\n\n" +
			"This stops nothing: first remove the consumer from its program. Other consumers, alerts and the\n" +
			"clean-up of streams then no longer count with it, so a sweeper may delete rows that it has not read.\n" +
			"Its dead letters and deferred messages are only copies, and must be gone or go with --drop.\n\n" +
			"Its claims, versions and place in each stream are kept. If it runs again, it is no longer retired,\n" +
			"goes on from there, and logs that it may have missed rows. Groups, durables and queues at other\n" +
			"brokers are left alone: delete them there. If the consumer is paused, that ends.",
	}
	command.Flags().StringVar(&stream, "stream", "", "retire only the group of this name in this stream, given by its table or topic")
	command.Flags().BoolVar(&drop, "drop", false, "drop its dead letters and deferred messages; they are never handled")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ retiring, o cli.Order, args []string) error {
		action := repair.RetireConsumer{Order: repair.Order{Who: o.Who, Why: o.Why}, Name: args[0], Stream: stream, Drop: drop}
		plan, refusal := action.Plan(ctx, s.Roles())
		if err := cmp.Or(announce(s, plan), inSession(s, refusal)); err != nil {
			return err
		}
		view := retiredView{State: "would be retired", Groups: groupViews(plan.Groups, plan.Now)}
		if plan.Consumer != nil {
			view.Consumer, view.Letters, view.Deferred = plan.Consumer.Name, plan.Consumer.Letters, plan.Consumer.Deferred
		}
		if !o.Dry {
			if err := plan.CarryOut(ctx, s.Roles()); err != nil {
				return inSession(s, err)
			}
			view.State = "is retired"
			for i := range view.Groups {
				view.Groups[i].State = census.Retired
			}
		}
		return s.Print(view, plan.Subject()+" "+view.State)
	})
}

// announce says what stays and what is given up, before anything is. JSON has that in its one value.
func announce(s *cli.Session, plan *repair.Retirement) error {
	for _, remark := range plan.Remarks {
		s.Note("%s", remark.Text(linesFor(s)))
	}
	for _, line := range plan.Losses {
		if s.JSON {
			s.Note("gives up: %s", line)
		} else if err := s.Print(nil, "gives up: "+line); err != nil {
			return err
		}
	}
	return nil
}
