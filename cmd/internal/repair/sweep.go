package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// SweepView is the result of one pass.
type SweepView struct {
	DryRun bool            `json:"dry_run"`
	Parts  []SweptPartView `json:"parts"`
}

// SweptPartView is the result of a pass for one part.
type SweptPartView struct {
	Part    store.SweepPart `json:"part"`
	Removed int64           `json:"removed"`
	// Result is a [repair.SweepEnd].
	Result string `json:"result"`
}

// SweepCommand returns `oncebox sweep`.
func SweepCommand() *cobra.Command {
	var action repair.Sweep
	var dry bool
	command := &cobra.Command{
		Use: "sweep", Short: "Run one sweep: delete claims, records, answers and sagas past their retention", Args: cli.NoArguments,
		Long: "Run one sweep: delete claims, records, answers and sagas past their retention.\n\n" +
			"Run it every hour from cron if your programs have no consumer.Sweeper. It deletes in small batches,\n" +
			"yields to consumers, and can run alongside other sweepers.\n\n" +
			"It also deletes published messages after a day, as relays do. Dead letters and the audit trail are kept\n" +
			"for ever unless --letters and --audit are set. These three need the grants for an eraser.",
	}
	flags := command.Flags()
	flags.BoolVar(&dry, "dry-run", false, "only count the rows that would be deleted")
	flags.DurationVar(&action.Outage, "outage", consumer.DefaultOutage,
		"keep the claims that a stopped or lagging consumer's backlog needs, for up to this long")
	flags.DurationVar(&action.Tombstones, "tombstones", defaults.Tombstones,
		"refuse expired keys of leased consumers for this long, before they count as new")
	flags.DurationVar(&action.Published, "published", defaults.KeepPublished, "delete published messages after this long; 0 leaves them to the relays")
	flags.DurationVar(&action.Letters, "letters", 0, "drop dead letters after this long; their messages are never handled (default: never)")
	flags.DurationVar(&action.Audit, "audit", 0, "delete entries of the audit trail after this long (default: never)")
	flags.DurationVar(&action.Streams, "streams", 0, "delete rows of Postgres streams that every group has read after this long (default: never)")
	flags.DurationVar(&action.Budget, "budget", defaults.SweepEvery, "stop after this long; the next sweep resumes there")
	cli.SessionFlags(command)
	command.RunE = func(command *cobra.Command, _ []string) error {
		action := action // each database has its own
		if action.Outage < 0 || action.Tombstones < 0 || action.Budget <= 0 {
			return cli.WrongUse("--outage, --tombstones and --budget take lengths of time, such as 720h")
		}
		if min(action.Published, action.Letters, action.Audit, action.Streams) < 0 {
			return cli.WrongUse("--streams, --published, --letters and --audit take lengths of time, such as 720h")
		}
		const none = -1 // in the action, zero is the default
		action.Outage, action.Tombstones, action.Published = cmp.Or(action.Outage, none), cmp.Or(action.Tombstones, none), cmp.Or(action.Published, none)
		if !flags.Changed("published") {
			action.Published = 0
		}
		return cli.InSession(command, func(s *cli.Session, _ store.Sweeping) error { return sweepOnce(command.Context(), s, action, dry) })
	}
	command.AddCommand(sweepStatusCommand())
	return cli.AsksAll(command)
}

func sweepOnce(ctx context.Context, s *cli.Session, action repair.Sweep, dry bool) error {
	told := time.Now()
	action.Progress = func(part store.SweepPart, removed int64) {
		if time.Since(told) >= time.Second {
			told = time.Now()
			s.Note("%s", sweepProgress(part, removed, dry))
		}
	}
	swept, failed := cli.Perform(ctx, s, action, dry)
	if swept.NoRights != nil {
		s.Note("published messages are left to the relays, as with --published 0: %v", swept.NoRights)
	}
	if len(swept.Parts) == 0 {
		return failed
	}
	view, rows := SweepView{DryRun: dry}, cli.Table{{"PART", "FORGOTTEN", "RESULT", "HOLDS"}}
	if dry {
		rows[0][1] = "WOULD BE FORGOTTEN"
	}
	for _, one := range swept.Parts {
		view.Parts = append(view.Parts, SweptPartView{one.Part, one.Removed, string(one.End)})
		rows = append(rows, []any{one.Part, one.Removed, one.End, plainParts[one.Part]})
	}
	if err := s.Print(view, rows); err != nil {
		return err
	}
	return failed
}

// plainParts say what a part holds.
var plainParts = map[store.SweepPart]string{
	store.SweepClaims:  "claims",
	store.SweepRecords: "records of leased consumers",
	store.SweepAnswers: "stored answers",
	store.SweepSagas:   "ended sagas",
	store.SweepDays:    "claims with a stable time",
	store.SweepRemains: "old counts and reports",

	store.SweepLetters:   "dead letters",
	store.SweepAudit:     "the audit trail",
	store.SweepPublished: "published messages",
	store.SweepStreams:   "messages of Postgres as a broker",
}

// sweepProgress says where a sweep is, and how many rows it has deleted in all parts.
func sweepProgress(part store.SweepPart, removed int64, dry bool) string {
	doing, done := "sweeping", "deleted"
	if dry {
		doing, done = "counting", "found"
	}
	return fmt.Sprintf("%s %s; %s %s so far", doing, plainParts[part], cli.Counted(int(removed), "row"), done)
}

// partView is the state of a part, with those for whom it keeps rows beyond their time.
type partView struct {
	cli.SweepStateView
	Waits []waitView `json:"waits,omitempty"`
}

type waitView struct {
	Whose string      `json:"whose"`
	Why   string      `json:"why"`
	Since cli.Instant `json:"since"`
	Next  string      `json:"next"`
}

func sweepStatusCommand() *cobra.Command {
	command := &cobra.Command{Use: "status", Short: "Show when each part was swept last, by any sweeper, and for whom it waits", Args: cli.NoArguments}
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, _ store.Watched, _ []string) error {
		facts, err := repair.ShowSweeps{}.Find(ctx, s.Roles())
		if err != nil {
			return err
		}
		views, rows := []partView{}, cli.Table{{"PART", "SWEPT", "AGO", "FORGOTTEN EVER", "HOLDS"}}
		for _, one := range facts.Whole.Sweeps {
			view := cli.ViewOfSweep(one, facts.Whole.Now)
			done := fmt.Sprint(view.DoneAt)
			if one.DoneAt.IsZero() {
				done = "never"
			}
			views, rows = append(views, partView{SweepStateView: view}), append(rows, []any{view.Part, done, view.Ago, view.Removed, plainParts[one.Part]})
		}
		views, waits := withWaits(s, views, facts)
		if len(waits) == 1 {
			return s.Print(views, rows)
		}
		return s.Print(views, rows, "", waits)
	})
}

// withWaits adds the waits to their parts, and returns them as a table too.
func withWaits(s *cli.Session, views []partView, facts triage.Facts) ([]partView, cli.Table) {
	rows := cli.Table{{"PART", "WAITS FOR", "SO FAR", "WHY", "NEXT"}}
	for _, one := range facts.CleanUpWaits() {
		at := slices.IndexFunc(views, func(view partView) bool { return view.Part == one.Part })
		if at < 0 {
			at, views = len(views), append(views, partView{SweepStateView: cli.SweepStateView{Part: one.Part}})
		}
		view := waitView{one.Whose, one.Why, cli.Instant(one.Since), s.Here(repair.Line(repair.ForWait(one)))}
		views[at].Waits = append(views[at].Waits, view)
		rows = append(rows, []any{one.Part, view.Whose, cli.Since(facts.Whole.Now, one.Since), view.Why, view.Next})
	}
	return views, rows
}
