// Package top has the commands that show what needs attention: `oncebox top` continuously, and `oncebox stuck` once.
package top

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// topFlags say how to watch.
type topFlags struct {
	every  time.Duration
	once   bool
	schema string
}

// in returns the flags for the store of a session.
func (f topFlags) in(s *cli.Session) topFlags {
	f.schema = s.Schema()
	return f
}

// Command returns `oncebox top`.
func Command() *cobra.Command {
	var flags topFlags
	command := &cobra.Command{
		Use: "top", Short: "Watch consumers, jobs and the outbox, live", Args: cli.NoArguments,
		Long: "Watch consumers, outbox, sagas and clean-up. What needs attention is marked, with the command that\n" +
			"shows more.\n\n" +
			"A consumer's CLAIMS/S comes from its processes, which report once a minute, and appears after two\n" +
			"reports. SEEN is the time since its last report, and BEHIND is the age of its messages then. For\n" +
			"jobs, FAILED counts failed runs since each process started, for the processes of about the last day.\n" +
			"If messages are deferred, a table shows how many, of how many KEYS, how many keys a dead letter has\n" +
			"HELD, and how many messages wait BEHIND those. Counts stop at 10,000.\n" +
			"Press Ctrl-C to exit.",
	}
	command.Flags().DurationVar(&flags.every, "every", 2*time.Second, "refresh interval")
	command.Flags().BoolVar(&flags.once, "once", false, "take two samples, print one frame and exit")
	cli.Reads(command, func(ctx context.Context, s *cli.Session, _ watched, _ []string) error {
		return top(ctx, s.Roles(), screen{Page: s.Page, terminal: cli.IsTerminal(s.Out)}, flags.in(s))
	})
	one := command.RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		if flags.every < 100*time.Millisecond {
			return cli.WrongUse("--every is less than 100ms")
		}
		all, err := cli.Listed(command)
		switch {
		case err != nil:
			return err
		case len(all) > 0 && !command.Flags().Changed("database"):
			return topAll(command, all, flags)
		}
		return one(command, args)
	}
	return command
}

// watched is what top needs of a store.
type watched = triage.Store

// top draws a frame after each poll. A failed poll is shown and retried, since operators watch top precisely when the
// database is in trouble.
func top(ctx context.Context, st *roles.Store, on screen, flags topFlags) error {
	seen := watch{schema: flags.schema}
	first, err := lookAt(ctx, st)
	if err != nil {
		return err
	}
	view := seen.view(first)
	if !flags.once {
		defer on.open()()
		if err := on.draw(view); err != nil {
			return err
		}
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
		next, err := lookAt(ctx, st)
		switch {
		case ctx.Err() != nil:
			continue
		case err != nil && flags.once:
			return err
		case err != nil:
			view.Error = err.Error()
		default:
			view = seen.view(next)
		}
		if err := on.draw(view); err != nil || flags.once {
			return err
		}
	}
}

// lookTimeout is ample for a poll, and tolerable for a waiting operator.
const lookTimeout = 10 * time.Second

// look is the result of one poll.
type look = triage.Facts

func lookAt(ctx context.Context, st *roles.Store) (look, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	return triage.Gather(ctx, st, store.ReportsAll)
}
