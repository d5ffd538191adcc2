package repair

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// restoringStore is what it takes to begin and end a restore.
type restoringStore interface {
	store.Base
	store.Repairs
	store.Contracts
	triage.Store
}

// RestoreCommand returns `oncebox restore`.
func RestoreCommand() *cobra.Command {
	restore := &cobra.Command{Use: "restore", Short: "Keep a database that was restored from a backup from paying twice"}
	restore.AddCommand(beginRestoreCommand(), endRestoreCommand())
	return restore
}

func beginRestoreCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "begin", Short: "Declare that the database was restored; run it before the services start", Args: cli.NoArguments,
		Long: "Declare that the database was restored. Run it before the services start. It cannot be undone.\n\n" +
			"A payment or other outside effect whose first cause is older than this command now waits for an operator,\n" +
			"unless it has a stored result. That covers every consumer, guard, job and saga of the database.\n\n" +
			"Until `oncebox restore end`, such effects also wait if their cause does not show its age, as with a client's\n" +
			"retry. Timeouts, earlier retries, delayed messages, jobs and the clean-up are held for that long too.\n\n" +
			"An outbox that has come from another cluster is reset, as by `oncebox outbox reset`.",
	}
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st restoringStore, o cli.Order, _ []string) error {
		names, err := leasedNames(ctx, st)
		if err != nil || o.Dry {
			return printRestore(s, "a restore would begin", err)
		}
		if err := resetCopiedOutbox(ctx, s, s.Roles(), o); err != nil {
			return err
		}
		now, err := st.Now(ctx)
		if err == nil {
			err = whole.Declare(ctx, st, now, true)
		}
		for i := 0; i < len(names) && err == nil; i++ { // for the audit trail, and for processes of earlier releases
			err = st.Distrust(ctx, store.DistrustOrder{Consumer: names[i], Until: now, Who: o.Who, Why: o.Why})
		}
		if err == nil {
			s.Note("start the services, or restart those that run, and replay the messages; then: %s", s.Here(`oncebox restore end --why "replayed"`))
		}
		return printRestore(s, "the restore has begun", err)
	})
}

// leasePatience outlasts the leases that the relays of the backup seem to hold.
const leasePatience = time.Minute

// resetCopiedOutbox resets an outbox that relays would refuse.
func resetCopiedOutbox(ctx context.Context, s *cli.Session, st *roles.Store, o cli.Order) error {
	outbox := st.Operator
	if outbox == nil || st.Restorable == nil {
		return nil
	}
	if copied, err := st.Restorable.Restored(ctx); err != nil || !copied {
		return err
	}
	for end := time.Now().Add(leasePatience); time.Now().Before(end); {
		if state, err := outbox.State(ctx); err != nil || state.Relays == 0 || !deadline.Sleep(ctx, time.Second) {
			break // the reset says what is wrong
		}
	}
	err := outbox.ResetOutbox(ctx, store.Order{Who: o.Who, Why: o.Why})
	if err == nil {
		s.Note("the outbox has come from another cluster, and is reset")
	}
	return err
}

// leasedNames returns the consumers that have had work, and are known to be leased.
func leasedNames(ctx context.Context, st store.Watched) (names []string, err error) {
	leased, err := leasedByName(ctx, st)
	if err != nil {
		return nil, err
	}
	overview, err := st.Overview(ctx)
	for _, one := range overview.Consumers {
		if leased[one.Name] && !one.Shadow {
			names = append(names, one.Name)
		}
	}
	return names, err
}

func printRestore(s *cli.Session, said string, err error) error {
	if err != nil {
		return err
	}
	return s.Print(map[string]string{"restore": said}, said)
}

type replayView struct {
	Consumer string `json:"consumer"`
	// Reached is the age of its latest message, as a time, and Seen when it said so.
	Reached cli.Instant `json:"reached"`
	Seen    cli.Instant `json:"seen"`
}

func endRestoreCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "end", Short: "Declare that the replay has caught up, and let all that was held go on", Args: cli.NoArguments,
		Long: "Declare that the replay has caught up, and let all that was held go on.\n\n" +
			"Work that does not show its age counts as new from now on, so wait for the last retries of clients and senders.\n" +
			"--dry-run shows how far each consumer has come. A process reports that once a minute.\n\n" +
			"If a service has said that the database seems to have gone back, this declares that nothing was lost.",
	}
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st restoringStore, o cli.Order, _ []string) error {
		facts, err := triage.Gather(ctx, st, store.ReportsCurrent)
		if err != nil {
			return err
		}
		switch {
		case facts.Restore.Open:
		case facts.Restore.Sign == "":
			return whole.ErrNotOpen
		case o.Dry:
			return printRestore(s, "no restore is under way; this would declare that nothing was lost", nil)
		default:
			return printRestore(s, "nothing counts as lost", whole.End(ctx, st, facts.Whole.Now))
		}
		view := struct {
			Began     cli.Instant  `json:"began"`
			Ended     bool         `json:"ended"`
			Delayed   int64        `json:"delayed"`
			Consumers []replayView `json:"consumers"`
		}{cli.Instant(facts.Restore.Until), !o.Dry, facts.Outbox.Delayed, []replayView{}}
		rows := cli.Table{{"CONSUMER", "REPLAYED UP TO", "REPORTED"}}
		for _, one := range facts.Whole.Consumers {
			if !one.Shadow && !one.SeenAt.IsZero() {
				at := replayView{one.Name, cli.Instant(one.SeenAt.Add(-one.Behind)), cli.Instant(one.SeenAt)}
				view.Consumers, rows = append(view.Consumers, at), append(rows, []any{at.Consumer, at.Reached, at.Seen})
			}
		}
		if o.Dry {
			return s.Print(view, rows, fmt.Sprintf("the restore of %v would end; %s", view.Began, cli.Agreeing(int(view.Delayed), "delayed message is held", "delayed messages are held")))
		}
		if err := endRestore(ctx, st); err != nil {
			return err
		}
		return s.Print(view, fmt.Sprintf("the restore of %v has ended; `oncebox stuck` lists what waits for your decision", view.Began))
	})
}

func endRestore(ctx context.Context, st restoringStore) error {
	if err := moveDue(ctx, roles.Of(st)); err != nil {
		return err
	}
	now, err := st.Now(ctx)
	if err != nil {
		return err
	}
	return whole.End(ctx, st, now)
}

// movedAtOnce keeps each transaction short.
const movedAtOnce = 1000

// moveDue puts the delayed messages that are due into the outbox. A relay takes them for old only if they are there in time.
func moveDue(ctx context.Context, st *roles.Store) error {
	outbox := st.Outbox
	for more := outbox != nil && whole.CanHold(st); more; {
		moved, err := outbox.MoveDue(ctx, movedAtOnce)
		if err != nil {
			return err
		}
		more = moved > 0
	}
	return nil
}
