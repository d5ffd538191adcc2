// Package consumers is `oncebox consumers`. list.go prints the census, position.go shows positions and losses, pause.go pauses and
// resumes a consumer, and retire.go ends one.
package consumers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/store"
)

// consumerView is a consumer or, without a name, the groups that belong to none.
type consumerView struct {
	Consumer    string           `json:"consumer"`
	State       string           `json:"state,omitempty"`
	Topics      []string         `json:"topics"`
	Types       []string         `json:"types"`
	SeenAt      cli.Instant      `json:"seen_at"`
	PausedAt    cli.Instant      `json:"paused_at"`
	RetiredAt   cli.Instant      `json:"retired_at"`
	Letters     int64            `json:"dead_letters"`
	Deferred    int64            `json:"deferred"`
	Deployments []deploymentView `json:"deployments"`
	Groups      []groupView      `json:"groups"`
	Position    *positionView    `json:"position,omitempty"`
}

type deploymentView struct {
	State  string      `json:"state"`
	Broker string      `json:"broker"`
	Topic  string      `json:"topic"`
	Group  string      `json:"group"`
	Types  []string    `json:"types"`
	SeenAt cli.Instant `json:"seen_at"`
}

type groupView struct {
	Stream string      `json:"stream"`
	Group  string      `json:"group"`
	State  string      `json:"state"`
	Unread int64       `json:"unread"`
	Oldest cli.Instant `json:"oldest_unread_at"`
}

// Command returns `oncebox consumers`.
func Command() *cobra.Command {
	var withDeployments bool
	command := &cobra.Command{
		Use: "consumers", Short: "List consumers and where they stand; pause, resume or retire one",
		Long: "List each consumer with its topic, types, deployments and last sign of life, and the groups of\n" +
			"Postgres streams. See also `oncebox jobs` and `oncebox saga list`.\n\n" +
			"A consumer is running, paused, stopped, retired, or silent: no sign of life for 5 minutes. A service\n" +
			"gives one every minute. A consumer on a router of your own may give one only with a message, and has\n" +
			"no deployments.\n\n" +
			"A service asks the broker where each consumer stands: every 15 seconds, or once a minute while\n" +
			"nothing is unread. Without a process, UNREAD is unknown.\n\n" +
			"A group is former if its consumer has another Group now.",
	}
	command.Flags().BoolVar(&withDeployments, "deployments", false, "also list each deployment, as --json does")
	command.AddCommand(pauseCommand(), resumeCommand(), acknowledgeCommand(), retireCommand())
	return cli.Reads(cli.Lists(command), func(ctx context.Context, s *cli.Session, _ store.Watched, _ []string) error {
		all, err := repair.ListConsumers{}.Find(ctx, s.Roles())
		if err != nil {
			return err
		}
		for _, one := range all.Hidden {
			s.Note("%s", census.HiddenText(one))
		}
		views := viewsOf(all)
		parts := []any{consumerTable(views, all.Now)}
		if positions := positionTable(views, all.Now); positions != nil {
			parts = append(parts, "", positions)
		}
		if withDeployments {
			parts = append(parts, "", deploymentTable(views, all.Now))
		}
		if len(all.Groups) > 0 {
			parts = append(parts, "", groupTable(all))
		}
		return s.Print(views, parts...)
	})
}

func viewsOf(c *census.Census) []consumerView {
	views := []consumerView{}
	for _, one := range c.Sorted() {
		views = append(views, viewOf(one, c.Now))
	}
	if loose := slices.DeleteFunc(slices.Clone(c.Groups), func(g *census.Group) bool { return len(g.Owners) > 0 }); len(loose) > 0 {
		views = append(views, consumerView{Topics: []string{}, Types: []string{}, Deployments: []deploymentView{}, Groups: groupViews(loose, c.Now)})
	}
	return views
}

func viewOf(c *census.Consumer, now time.Time) consumerView {
	view := consumerView{
		Consumer: c.Name, State: c.State(now), SeenAt: cli.Instant(c.Seen()), Letters: c.Letters, Deferred: c.Deferred,
		Deployments: []deploymentView{}, Groups: groupViews(c.Groups, now), PausedAt: cli.Instant(c.PausedAt),
		Position: positionOf(c.Standing, now),
	}
	if view.State == census.Retired {
		view.RetiredAt = cli.Instant(c.Contract.Retired)
	}
	last := c.Contract.Last()
	for _, d := range c.Contract.Deployments {
		one := deploymentView{census.StateOf(d, now), d.Broker, d.Topic, d.Group, typesOf(d.Terms), cli.Instant(d.Seen)}
		if view.Deployments = append(view.Deployments, one); one.State == census.Running || d.Started == last.Started {
			view.Topics, view.Types = append(view.Topics, d.Topic), append(view.Types, one.Types...)
		}
	}
	if last == nil || last.Reported {
		view.Types = append(view.Types, typesOf(census.TermsOf(c.Report.Settings))...)
	}
	if view.Topics, view.Types = census.Distinct(view.Topics), census.Distinct(view.Types); len(view.Topics) == 0 {
		view.Topics = c.AllTopics()
	}
	return view
}

func typesOf(terms contract.Terms) []string {
	return census.Distinct(slices.Collect(maps.Values(terms.Handled())))
}

func groupViews(groups []*census.Group, now time.Time) []groupView {
	views := []groupView{}
	for _, g := range groups {
		views = append(views, groupView{g.Stream, g.Name, g.State(now), g.Unread, cli.Instant(g.Oldest)})
	}
	return views
}

func cell(texts []string) any { return cli.OrDash(strings.Join(texts, ",")) }

// capped shows a count that stops at [store.MaxCount].
func capped(count int64) string {
	if count >= store.MaxCount {
		return fmt.Sprint(store.MaxCount, "+")
	}
	return fmt.Sprint(count)
}

// ago tells a moment ago from never.
func ago(now time.Time, at cli.Instant) cli.Age {
	if time.Time(at).IsZero() {
		return 0
	}
	return max(cli.Since(now, time.Time(at)), cli.Age(time.Second))
}

func consumerTable(views []consumerView, now time.Time) cli.Table {
	rows := cli.Table{{"CONSUMER", "STATE", "SEEN AGO", "TOPIC", "DEPLOYMENTS", "LETTERS", "DEFERRED", "TYPES"}}
	for _, one := range views {
		if one.Consumer == "" {
			continue
		}
		up := slices.DeleteFunc(slices.Clone(one.Deployments), func(d deploymentView) bool { return d.State != census.Running })
		deployments := "-"
		if len(one.Deployments) > 0 {
			deployments = fmt.Sprintf("%d of %d up", len(up), len(one.Deployments))
		}
		rows = append(rows, []any{
			one.Consumer, one.State, ago(now, one.SeenAt), cell(one.Topics), deployments, capped(one.Letters), capped(one.Deferred), cell(one.Types),
		})
	}
	return rows
}

func deploymentTable(views []consumerView, now time.Time) cli.Table {
	rows := cli.Table{{"DEPLOYMENT OF", "STATE", "SEEN AGO", "BROKER", "TOPIC", "GROUP", "TYPES"}}
	for _, one := range views {
		for _, d := range one.Deployments {
			rows = append(rows, []any{one.Consumer, d.State, ago(now, d.SeenAt), cli.OrDash(d.Broker), cli.OrDash(d.Topic), cli.OrDash(d.Group), cell(d.Types)})
		}
	}
	return rows
}

func groupTable(c *census.Census) cli.Table {
	rows := cli.Table{{"STREAM", "GROUP", "STATE", "CONSUMER", "UNREAD", "OLDEST UNREAD"}}
	for _, g := range c.Groups {
		var owners []string
		for _, one := range g.Owners {
			owners = append(owners, one.Name)
		}
		rows = append(rows, []any{g.Stream, g.Name, g.State(c.Now), cell(owners), capped(g.Unread), ago(c.Now, cli.Instant(g.Oldest))})
	}
	return rows
}
