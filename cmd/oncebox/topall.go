package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/shards"
)

// topOf is what top has seen last of one of several databases.
type topOf struct {
	answer
	mu     sync.Mutex // guards the rest, and what the answer has kept
	view   topView
	frames int
}

// see stores a frame or an error.
func (t *topOf) see(view topView, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.frames++
	t.view, t.values, t.err = view, []any{view}, err
	if err != nil {
		t.values = nil
	}
}

// topAll watches several databases and shows a row for each, followed by what needs attention. A database that is down
// keeps its row and is retried.
func topAll(command *cobra.Command, all []shards.Database, flags topFlags, look func(context.Context, *session, screen, topFlags) error) error {
	ctx, stop := context.WithCancel(command.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	seen := make([]*topOf, len(all))
	for i, database := range all {
		one := &topOf{answer: answer{database: database}}
		seen[i] = one
		watching.Go(func() { one.watch(ctx, command, flags, look) })
	}
	on := screen{page: pageOf(command), terminal: isTerminal(command.OutOrStdout())}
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
			return endOf(answers)
		}
	}
}

// watch polls one database until ctx ends.
func (t *topOf) watch(ctx context.Context, command *cobra.Command, flags topFlags, look func(context.Context, *session, screen, topFlags) error) {
	flags.once = false
	frames := page{json: true, of: &answer{keeps: func(value any) { t.see(value.(topView), nil) }}}
	for ctx.Err() == nil {
		one := on(command, &t.answer, false)
		one.SetContext(context.WithValue(ctx, answerKey{}, &t.answer))
		err := inSession(one, connections, func(s *session) error { return look(ctx, s, screen{page: frames}, flags) })
		if ctx.Err() != nil {
			return
		}
		t.see(topView{}, err)
		select {
		case <-time.After(flags.every):
		case <-ctx.Done():
		}
	}
}

// snapshot returns the latest frame of each database. It is complete when each has rates or an error.
func snapshot(seen []*topOf) (answers []*answer, complete bool) {
	complete = true
	for _, one := range seen {
		one.mu.Lock()
		answers = append(answers, &answer{database: one.database, values: one.values, err: one.err})
		complete = complete && (one.frames > 1 || one.err != nil)
		one.mu.Unlock()
	}
	return answers, complete
}

func (s screen) drawAll(answers []*answer) error {
	if s.json {
		all, err := joined(answers)
		if err != nil {
			return err
		}
		return s.print(all)
	}
	rows := table{{"", "DATABASE", "CLAIMS/S", "MESSAGES/S", "CONSUMERS", "OUTBOX OLDEST", "RELAYS", "CONNECTIONS"}}
	var attend strings.Builder
	for _, a := range answers {
		switch {
		case a.err != nil:
			rows = append(rows, []any{attention, a.database.Name, "failed: " + a.err.Error()})
		case len(a.values) == 0:
			rows = append(rows, []any{"", a.database.Name, "not seen yet"})
		default:
			view, mark := a.values[0].(topView), ""
			if len(view.Needs) > 0 || view.Error != "" {
				mark = attention
			}
			if view.Error != "" {
				fmt.Fprintf(&attend, "%s %s: the last refresh failed: %s\n", attention, a.database.Name, printable(a.database.Withhold(errors.New(view.Error)).Error()))
			}
			for _, one := range view.Needs {
				fmt.Fprintf(&attend, "%s %s: %s: %s --database %[2]s\n", attention, a.database.Name, printable(one.What), printable(one.Next))
			}
			rows = append(rows, []any{mark, a.database.Name, view.Claims, view.Messages, len(view.Consumers), view.Outbox.Oldest, view.Outbox.Relays,
				fmt.Sprintf("%d of %d", view.Connections, view.MaxConnections)})
		}
	}
	if !slices.ContainsFunc(rows[1:], func(row []any) bool { return row[0] == attention }) {
		attend.WriteString("nothing needs attention\n")
	}
	return s.show(rows.String() + "\n" + attend.String())
}
