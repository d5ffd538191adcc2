package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
)

// topFlags say how to watch.
type topFlags struct {
	every  time.Duration
	once   bool
	schema string
}

func topCommand() *cobra.Command {
	var flags topFlags
	command := &cobra.Command{
		Use: "top", Short: "Watch consumers, outbox, sagas and clean-up, and what needs attention", Args: noArguments,
		Long: "Watch consumers, outbox, sagas and clean-up. What needs attention is marked, with the command that\n" +
			"shows more.\n\n" +
			"A consumer's CLAIMS/S comes from its processes, which report once a minute, and appears after two\n" +
			"reports. SEEN is the time since its last report, and BEHIND is the age of its messages then. For\n" +
			"jobs, FAILED counts failed runs since each process started, for the processes of about the last day.\n" +
			"Press Ctrl-C to exit.",
	}
	command.Flags().DurationVar(&flags.every, "every", 2*time.Second, "refresh interval")
	command.Flags().BoolVar(&flags.once, "once", false, "take two samples, print one frame and exit")
	look := func(ctx context.Context, s *session, on screen, flags topFlags) error {
		flags.schema = s.schema
		return top(ctx, s.store, on, flags)
	}
	reads(command, func(ctx context.Context, s *session, _ []string) error {
		return look(ctx, s, screen{page: s.page, terminal: isTerminal(s.out)}, flags)
	})
	one := command.RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		if flags.every < 100*time.Millisecond {
			return wrongUse("--every is less than 100ms")
		}
		all, err := listed(command)
		switch {
		case err != nil:
			return err
		case len(all) > 0 && !command.Flags().Changed("database"):
			return topAll(command, all, flags, look)
		}
		return one(command, args)
	}
	return command
}

// watched is what top needs of a store.
type watched interface {
	store.Watched
	State(ctx context.Context) (store.OutboxState, error)
}

// top draws a frame after each poll. A failed poll is shown and retried, since operators watch top precisely when the
// database is in trouble.
func top(ctx context.Context, st watched, on screen, flags topFlags) error {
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
type look struct {
	whole   store.Overview
	outbox  store.OutboxState
	reports []store.Reported
}

func lookAt(ctx context.Context, st watched) (look, error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	return poll(ctx, st)
}

// poll is lookAt without a time limit of its own.
func poll(ctx context.Context, st watched) (seen look, err error) {
	if seen.whole, err = st.Overview(ctx); err != nil {
		return seen, err
	}
	if seen.outbox, err = st.State(ctx); err != nil {
		return seen, err
	}
	seen.reports, err = st.Reports(ctx, 1000)
	return seen, err
}
