package consumers

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// positionView is where a consumer stands in its topic.
type positionView struct {
	AskedAt  cli.Instant `json:"asked_at"`
	Finished cli.Instant `json:"finished_up_to"`
	// Unread is null if nobody knows. Members is the broker's count of readers, if it has one.
	Unread  *int64   `json:"unread"`
	Members *int     `json:"members,omitempty"`
	Hosts   []string `json:"hosts"`
	Lost    string   `json:"lost,omitempty"`
}

// positionOf returns nil for a consumer that has no fact.
func positionOf(fact servicestate.Standing, now time.Time) *positionView {
	if fact.At.IsZero() && !fact.Loss.Exists() {
		return nil
	}
	view := &positionView{
		AskedAt: cli.Instant(fact.At), Finished: cli.Instant(fact.Finished), Unread: fact.UnreadAt(now),
		Hosts: append([]string{}, fact.Hosts(now)...), Lost: fact.Loss.String(),
	}
	if fact.IsCurrent(now) {
		view.Members = fact.Members
	}
	return view
}

// positionTable returns nil if no consumer has a position.
func positionTable(views []consumerView, now time.Time) (rows cli.Table) {
	for _, one := range views {
		at := one.Position
		if at == nil {
			continue
		}
		if rows == nil {
			rows = cli.Table{{"POSITION OF", "UNREAD", "FINISHED UP TO", "ASKED AGO", "READERS", "HOSTS", "LOST"}}
		}
		readers := len(at.Hosts)
		if at.Members != nil {
			readers = *at.Members
		}
		var finished any = cli.Unknown
		if !time.Time(at.Finished).IsZero() {
			finished = at.Finished
		}
		rows = append(rows, []any{
			one.Consumer, cli.OrUnknown(at.Unread), finished, ago(now, at.AskedAt), readers, cli.OrDash(strings.Join(census.Distinct(at.Hosts), ",")), cli.OrDash(at.Lost),
		})
	}
	return rows
}

type acknowledging interface {
	store.Watched
	store.Contracts
}

func acknowledgeCommand() *cobra.Command {
	return cli.Changes(&cobra.Command{
		Use: "acknowledge <consumer>", Short: "Declare that you have dealt with messages which the broker has deleted unread", Args: cobra.ExactArgs(1),
		Long: "Declare that you have dealt with messages which the broker has deleted unread.\n\n" +
			"`oncebox stuck` and the alert then stop naming that loss. This brings no message back: first have\n" +
			"the producer send them again. A later loss is reported anew.",
	}, acknowledge)
}

func acknowledge(ctx context.Context, s *cli.Session, _ acknowledging, o cli.Order, args []string) error {
	loss, err := cli.Perform(ctx, s, repair.AcknowledgeLoss{Order: repair.Order{Who: o.Who, Why: o.Why}, Consumer: args[0]}, o.Dry)
	state := "is acknowledged"
	switch {
	case err != nil:
		return inSession(s, err)
	case !loss.Exists():
		view := changeView{args[0], "has no loss"}
		return s.Print(view, view.String())
	case o.Dry:
		state = "would be acknowledged"
	}
	view := struct {
		changeView
		Lost  string      `json:"lost"`
		Since cli.Instant `json:"noticed_at"`
	}{changeView{args[0], state}, loss.String(), cli.Instant(loss.Since)}
	return s.Print(view, fmt.Sprintf("consumer %q: %s", args[0], view.Lost), fmt.Sprintf("this loss, first noticed at %v, %s", view.Since, state))
}
