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
	"github.com/oncebox/oncebox/store"
)

// The states of consumers, deployments and groups.
const (
	running = "running"
	stopped = "stopped" // its last sign of life was the end of a process
	silent  = "silent"  // it has given none lately: it is idle, down or removed
	paused  = "paused"
	retired = "retired"
	ended   = "ended"  // of a deployment
	former  = "former" // of a group whose consumer has another one now
)

// consumerView is a consumer or, without a name, the groups that belong to none.
type consumerView struct {
	Consumer    string           `json:"consumer"`
	State       string           `json:"state,omitempty"`
	Topics      []string         `json:"topics"`
	Types       []string         `json:"types"`
	Reading     string           `json:"reading,omitempty"`
	SeenAt      cli.Instant      `json:"seen_at"`
	PausedAt    cli.Instant      `json:"paused_at"`
	RetiredAt   cli.Instant      `json:"retired_at"`
	Letters     int64            `json:"dead_letters"`
	Deferred    int64            `json:"deferred"`
	Deployments []deploymentView `json:"deployments"`
	Groups      []groupView      `json:"groups"`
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
		Use: "consumers", Short: "List consumers and their last signs of life; pause, resume or retire one", Args: cli.NoArguments,
		Long: "List each consumer with its topic, types, deployments and last sign of life, and the groups of\n" +
			"Postgres streams. Jobs and sagas are in `oncebox top`.\n\n" +
			"A consumer is running, paused, stopped, retired, or silent: no sign of life for 5 minutes. A service\n" +
			"gives one every minute. A consumer on a router of your own may give one only with a message, and has\n" +
			"no deployments. READING is lenient if a consumer keeps the rules of release a31056e4.\n\n" +
			"A group is former if its consumer has another Group now.",
	}
	command.Flags().BoolVar(&withDeployments, "deployments", false, "also list each deployment, as --json does")
	command.AddCommand(pauseCommand(), resumeCommand(), retireCommand())
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Watched, _ []string) error {
		all, err := takeCensus(ctx, st)
		if err != nil {
			return err
		}
		for _, one := range all.hidden {
			s.Note("%s", hiddenText(one))
		}
		views := all.views()
		parts := []any{consumerTable(views, all.now)}
		if withDeployments {
			parts = append(parts, "", deploymentTable(views, all.now))
		}
		if len(all.groups) > 0 {
			parts = append(parts, "", all.groupTable())
		}
		return s.Print(views, parts...)
	})
}

func hiddenText(stream store.HiddenStream) string {
	return fmt.Sprintf("the groups of %s can't be read; unless it is locked, have its owner run: %s", stream.Stream, stream.Grants)
}

func (c *census) views() []consumerView {
	views := []consumerView{}
	for _, one := range c.sorted() {
		views = append(views, one.view(c.now))
	}
	if loose := slices.DeleteFunc(slices.Clone(c.groups), func(g *group) bool { return len(g.owners) > 0 }); len(loose) > 0 {
		views = append(views, consumerView{Topics: []string{}, Types: []string{}, Deployments: []deploymentView{}, Groups: groupViews(loose, c.now)})
	}
	return views
}

func (c *consumer) state(now time.Time) string {
	switch last := c.contract.Last(); {
	case !c.pausedAt.IsZero():
		return paused
	case c.runs(now):
		return running
	case c.isRetired():
		return retired
	case last != nil && last.Stopped && !last.Seen.Before(c.seen()):
		return stopped
	}
	return silent
}

func (c *consumer) view(now time.Time) consumerView {
	view := consumerView{
		Consumer: c.name, State: c.state(now), SeenAt: cli.Instant(c.seen()), Letters: c.letters, Deferred: c.deferred,
		Reading: string(c.contract.Reading), Deployments: []deploymentView{}, Groups: groupViews(c.groups, now), PausedAt: cli.Instant(c.pausedAt),
	}
	if view.State == retired {
		view.RetiredAt = cli.Instant(c.contract.Retired)
	}
	last := c.contract.Last()
	for _, d := range c.contract.Deployments {
		one := deploymentView{stateOf(d, now), d.Broker, d.Topic, d.Group, typesOf(d.Terms), cli.Instant(d.Seen)}
		if view.Deployments = append(view.Deployments, one); one.State == running || d.Started == last.Started {
			view.Topics, view.Types = append(view.Topics, d.Topic), append(view.Types, one.Types...)
		}
	}
	if last == nil || last.Reported {
		view.Types = append(view.Types, typesOf(termsOf(c.report.Settings))...)
	}
	if view.Topics, view.Types = distinct(view.Topics), distinct(view.Types); len(view.Topics) == 0 {
		view.Topics = c.allTopics()
	}
	return view
}

func stateOf(d contract.Deployment, now time.Time) string {
	switch {
	case d.IsUp(now):
		return running
	case !d.Runs():
		return ended
	case d.Stopped:
		return stopped
	}
	return silent
}

func typesOf(terms contract.Terms) []string {
	return distinct(slices.Collect(maps.Values(terms.Handled())))
}

func (g *group) state(now time.Time) string {
	switch {
	case g.Retired:
		return retired
	case slices.ContainsFunc(g.owners, func(own *consumer) bool { return !own.pausedAt.IsZero() && own.uses(g, now) }):
		return paused
	case g.runs(now):
		return running
	case len(g.owners) > 0 && !slices.ContainsFunc(g.owners, func(own *consumer) bool { return own.uses(g, now) }):
		return former
	}
	return silent
}

func groupViews(groups []*group, now time.Time) []groupView {
	views := []groupView{}
	for _, g := range groups {
		views = append(views, groupView{g.Stream, g.Name, g.state(now), g.Unread, cli.Instant(g.Oldest)})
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
	rows := cli.Table{{"CONSUMER", "STATE", "SEEN AGO", "TOPIC", "DEPLOYMENTS", "READING", "LETTERS", "DEFERRED", "TYPES"}}
	for _, one := range views {
		if one.Consumer == "" {
			continue
		}
		up := slices.DeleteFunc(slices.Clone(one.Deployments), func(d deploymentView) bool { return d.State != running })
		deployments := "-"
		if len(one.Deployments) > 0 {
			deployments = fmt.Sprintf("%d of %d up", len(up), len(one.Deployments))
		}
		rows = append(rows, []any{
			one.Consumer, one.State, ago(now, one.SeenAt), cell(one.Topics), deployments, cli.OrDash(one.Reading), capped(one.Letters), capped(one.Deferred), cell(one.Types),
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

func (c *census) groupTable() cli.Table {
	rows := cli.Table{{"STREAM", "GROUP", "STATE", "CONSUMER", "UNREAD", "OLDEST UNREAD"}}
	for _, g := range c.groups {
		var owners []string
		for _, one := range g.owners {
			owners = append(owners, one.name)
		}
		rows = append(rows, []any{g.Stream, g.Name, g.state(c.now), cell(owners), capped(g.Unread), ago(c.now, cli.Instant(g.Oldest))})
	}
	return rows
}
