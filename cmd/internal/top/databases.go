package top

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/shards"
)

// topOf is what top has seen last of one of several databases.
type topOf struct {
	cli.Answer
	mu     sync.Mutex // guards the rest, and what the answer has kept
	view   View
	frames int
}

// see stores a frame or an error.
func (t *topOf) see(view View, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.frames++
	t.view, t.Values, t.Err = view, []any{view}, err
	if err != nil {
		t.Values = nil
	}
}

// topAll watches several databases and shows a row for each, followed by what needs attention. A database that is down
// keeps its row and is retried.
func topAll(command *cobra.Command, all []shards.Database, flags topFlags) error {
	ctx, stop := context.WithCancel(command.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	seen := make([]*topOf, len(all))
	for i, database := range all {
		one := &topOf{Answer: cli.Answer{Database: database}}
		seen[i] = one
		watching.Go(func() { one.watch(ctx, command, flags) })
	}
	on := screen{Page: cli.PageOf(command), terminal: cli.IsTerminal(command.OutOrStdout())}
	if !flags.once {
		defer on.open()()
	}
	ticks := time.NewTicker(flags.every)
	defer ticks.Stop()
	for {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			if flags.once {
				return ctx.Err()
			}
			return nil
		}
		answers, complete := snapshot(seen)
		if flags.once && !complete {
			continue
		}
		if err := on.drawAll(answers); err != nil {
			return err
		}
		if flags.once {
			return cli.EndOf(answers)
		}
	}
}

// watch polls one database until ctx ends.
func (t *topOf) watch(ctx context.Context, command *cobra.Command, flags topFlags) {
	flags.once = false
	frames := screen{keeps: func(view View) { t.see(view, nil) }}
	one := cli.On(ctx, command, t.Database)
	for ctx.Err() == nil {
		err := cli.InSession(one, func(s *cli.Session, _ watched) error { return top(ctx, s.Roles(), frames, flags.in(s)) })
		if ctx.Err() != nil {
			return
		}
		t.see(View{}, err)
		deadline.Sleep(ctx, flags.every)
	}
}

// snapshot returns the latest frame of each database. It is complete when each has rates or an error.
func snapshot(seen []*topOf) (answers []*cli.Answer, complete bool) {
	complete = true
	for _, one := range seen {
		one.mu.Lock()
		answers = append(answers, &cli.Answer{Database: one.Database, Values: one.Values, Err: one.Err})
		complete = complete && (one.frames > 1 || one.Err != nil)
		one.mu.Unlock()
	}
	return answers, complete
}

func (s screen) drawAll(answers []*cli.Answer) error {
	if s.JSON {
		all, err := cli.Joined(answers)
		if err != nil {
			return err
		}
		return s.Print(all)
	}
	rows := cli.Table{{"", "DATABASE", "CLAIMS/S", "MESSAGES/S", "CONSUMERS", "OUTBOX OLDEST", "RELAYS", "CONNECTIONS"}}
	var attend strings.Builder
	for _, a := range answers {
		switch {
		case a.Err != nil:
			rows = append(rows, []any{attention, a.Database.Name, "failed: " + a.Err.Error()})
		case len(a.Values) == 0:
			rows = append(rows, []any{"", a.Database.Name, "not seen yet"})
		default:
			view, mark := a.Values[0].(View), ""
			if len(view.Needs) > 0 || view.Error != "" {
				mark = attention
			}
			if view.Error != "" {
				fmt.Fprintf(&attend, "%s %s: the last refresh failed: %s\n", attention, a.Database.Name, cli.Printable(a.Database.Withhold(errors.New(view.Error)).Error()))
			}
			for _, one := range view.Needs {
				fmt.Fprintf(&attend, "%s %s: %s: %s --database %[2]s\n", attention, a.Database.Name, cli.Printable(one.What), cli.Printable(one.Next))
			}
			rows = append(rows, []any{mark, a.Database.Name, view.Claims, view.Messages, len(view.Consumers), view.Outbox.Oldest, view.Outbox.Relays,
				fmt.Sprintf("%d of %d", view.Connections, view.MaxConnections)})
		}
	}
	if !slices.ContainsFunc(rows[1:], func(row []any) bool { return row[0] == attention }) {
		attend.WriteString("nothing needs attention\n")
	}
	return s.show(rows.String() + "\n" + attend.String())
}
