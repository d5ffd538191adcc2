package repair

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/servicestate"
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

// lostSince is said before the services start, so that the operator can still act on it.
const lostSince = "it lacks all that operators have done since: pauses, dropped letters, erasures, cancelled messages. " +
	"If a consumer must not replay yet, pause it before you start the services"

func beginRestoreCommand() *cobra.Command {
	var taken string
	command := &cobra.Command{
		Use: "begin", Short: "Declare that the database was restored; run it before the services start", Args: cli.NoArguments,
		Long: "Declare that the database was restored. Run it before the services start. It cannot be undone.\n\n" +
			"A payment or other outside effect whose first cause is older than this command now waits for an operator,\n" +
			"unless it has a stored result. That covers every consumer, guard, job and saga of the database.\n\n" +
			"Until `oncebox restore end`, such effects also wait if their cause does not show its age, as with a client's\n" +
			"retry. Timeouts, earlier retries, delayed messages, jobs and the clean-up are held for that long too.\n\n" +
			"On Kafka, NATS and Postgres, each service then rewinds its consumers to where they stood at the backup.\n" +
			"An outbox that has come from another cluster is reset, as by `oncebox outbox reset`.",
	}
	command.Flags().StringVar(&taken, "backup", "", "when the backup was taken, as in 2026-01-02T15:04:05Z; only if --dry-run names a later time")
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ restoringStore, o cli.Order, _ []string) error {
		at, err := cli.TimeFlag("backup", taken)
		if err != nil {
			return err
		}
		begun, err := cli.Perform(ctx, s, repair.BeginRestore{Order: orderOf(o), Backup: at}, o.Dry)
		if err == nil {
			s.Note("the backup's last sign of life is of %v; %s", cli.Instant(begun.Backup.At), lostSince)
		}
		if err == nil && !begun.Backup.Sure {
			s.Note("nothing shows that this database was restored: if services have run on it since, say with --backup when it lost its writes")
		}
		if begun.Again {
			s.Note("a restore is under way already: this also holds the payments since it began, and released ones once more")
		}
		if begun.OutboxReset {
			s.Note("the outbox has come from another cluster, and is reset")
		}
		switch {
		case err != nil:
			return err
		case o.Dry:
			return printRestore(s, "a restore would begin")
		}
		s.Note("start the services, or restart those that run. This then says what is left: %s", s.Here(repair.Line(repair.DryRun{Of: begun.Next})))
		return printRestore(s, "the restore has begun")
	})
}

func printRestore(s *cli.Session, said string) error {
	return s.Print(map[string]string{"restore": said}, said)
}

type replayView struct {
	Consumer string `json:"consumer"`
	// These are as in [repair.Replay].
	Reached cli.Instant `json:"reached"`
	Seen    cli.Instant `json:"seen"`
	Unread  *int64      `json:"unread"`
}

func endRestoreCommand() *cobra.Command {
	command := &cobra.Command{
		Use: "end", Short: "Declare that the replay has caught up, and let all that was held go on", Args: cli.NoArguments,
		Long: "Declare that the replay has caught up, and let all that was held go on.\n\n" +
			"Work that does not show its age counts as new from now on, so wait for the last retries of clients and senders.\n" +
			"--dry-run shows how far each consumer has come. Its processes ask the broker every 15 s until nothing is unread.\n\n" +
			"If a service has said that the database seems to have gone back, this declares that nothing was lost.",
	}
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, _ restoringStore, o cli.Order, _ []string) error {
		ended, err := cli.Perform(ctx, s, repair.EndRestore{Order: orderOf(o)}, o.Dry)
		if !o.Dry && err == nil || errors.Is(err, servicestate.ErrNoRestore) {
			defer noteRestoredSagas(ctx, s)
		}
		switch {
		case err != nil:
			return err
		case ended.OnlySuspected && o.Dry:
			return printRestore(s, "no restore is under way; this would declare that nothing was lost")
		case ended.OnlySuspected:
			return printRestore(s, "nothing counts as lost")
		}
		view := struct {
			Began     cli.Instant  `json:"began"`
			Ended     bool         `json:"ended"`
			Delayed   int64        `json:"delayed"`
			Consumers []replayView `json:"consumers"`
		}{cli.Instant(ended.Began), !o.Dry, ended.Delayed, []replayView{}}
		rows := cli.Table{{"CONSUMER", "REPLAYED UP TO", "REPORTED", "UNREAD"}}
		for _, one := range ended.Replays {
			at := replayView{one.Consumer, cli.Instant(one.Reached), cli.Instant(one.Seen), one.Unread}
			view.Consumers, rows = append(view.Consumers, at), append(rows, []any{at.Consumer, at.Reached, at.Seen, cli.OrUnknown(at.Unread)})
		}
		if o.Dry {
			s.Note("%v%s", ended.Left, nextInRestore(s, ended))
			return s.Print(view, rows, fmt.Sprintf("the restore of %v would end; %s", view.Began, cli.Agreeing(int(view.Delayed), "delayed message is held", "delayed messages are held")))
		}
		if len(ended.Unrewound) > 0 {
			s.Note("%s did not replay yet. Start the services within three days: they still rewind, and you reconcile then", strings.Join(ended.Unrewound, ", "))
		}
		if ended.Left.Sign != "" {
			s.Note("this has also declared that the database has not gone back again, although %s", ended.Left.Sign)
		}
		return s.Print(view, fmt.Sprintf("the restore of %v has ended; `oncebox stuck` lists what waits for your decision", view.Began))
	})
}

// nextInRestore returns the command for the next step, after a colon, or "".
func nextInRestore(s *cli.Session, ended repair.RestoreEnded) string {
	switch left := ended.Left; {
	case left.Sign != "":
		return ": " + s.Here(repair.Line(repair.BeginRestore{})) + ` --why "restored"`
	case len(left.Replaying) > 0:
		return ""
	case len(left.Holding) > 0:
		next := repair.Reconcile{Provider: "NAME", Finish: true, Since: ended.SinceBackup, Release: []string{"CONSUMERS"}}
		return ". Release only a consumer whose every outside effect is in the export, and decide the records of the others one by one: " + s.Here(repair.Line(next)) + ` --export FILE --until TIME --why "restored"`
	case len(left.Unbooked) > 0:
		return ": " + s.Here(repair.Line(repair.ListRecords{}))
	}
	return ": " + s.Here(repair.Line(repair.EndRestore{})) + ` --why "replayed"`
}
