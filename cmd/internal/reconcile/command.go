package reconcile

import (
	"context"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/internal/money/currency"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/store"
)

const reconcileHelp = `Compare records with a payment provider's export; exit status 3 if they differ.

The export should reach back as far as --since. Its format is detected from its content:
  Stripe   events (JSON, JSON Lines, pages of the API), payments (CSV), itemized balance report
  Adyen    settlement details report, payment accounting report
  PayPal   activity download, monthly statement, settlement report
  banks    camt.052, camt.053, camt.054, MT940
  others   a table or JSON objects, with idempotency_key, object, and took_effect or status;
           or with the columns given by the --*-column flags
Payments are matched by provider key, or by the reference that the handler sent with the call.
Amounts are compared where the handler has stated one by provider.WithAmount.

The WHAT column classifies each difference, and the output says what to do about it:
  unrecorded  took effect at the provider, but is not completed here
  repeated    one call has several effects at the provider
  unequal     another amount or currency than the handler has stated, as after a partial capture
  unchecked   unrecorded, and the export does not tell the amount
  reversed    refunded, returned or charged back, but not by a call that was compared
  declined    completed here, declined or cancelled at the provider
  pending     in progress at the provider, or only authorized
  unclear     the export does not show the payment's status
  missing     completed here before --until, but not in the export
  absent      the same, but the export is incomplete, or --until was not given.
              The export may just be too old: exports are often hours or a day behind
  lacking     held by a restore, and the export proves that it has not taken effect
  held        held by a restore, and proven neither to be done nor to be lacking
  compensated a saga that a restore has parked has been refunded by its lost run
  finished    with --finish: has reached the provider, and its handler runs again
  unbooked    with --finish: paid, not booked, and its handler can't run again

Nothing is changed without --finish or --apply. If the export shows the calls of a record with an
unknown outcome, --finish runs its handler again within the provider's window. The handler gets the
first answers, and books the payment. --apply completes the record instead, and you book it by hand.
Both release the records that are lacking, redrive their messages, and turn back compensated sagas.
Other differences are not fixed: check them with the provider.

The file of --explained is UTF-8, with one ID of a payment or refund on each line. Commas or spaces
may separate IDs too. A line that begins with # is a comment. A line with other text, even after an
ID, is refused. Only --apply creates a missing file. --finish keeps the IDs in the database.`

// recordStore is what the command needs of a store.
type recordStore interface {
	store.Base
	store.RecordLister
	store.Resolver
}

// Command returns `oncebox reconcile`.
func Command() *cobra.Command {
	var provider, file, until, explained string
	var since time.Duration
	var apply, finish, ignoreAmounts bool
	var columns statement.Columns
	var release []string
	command := &cobra.Command{
		Use: "reconcile", Short: "Compare records with a payment provider's export; exit status 3 if they differ", Args: cli.NoArguments,
		Long: reconcileHelp,
	}
	flags := command.Flags()
	flags.StringVar(&provider, "provider", "", "name of the provider's profile, as printed by 'oncebox records show' (required)")
	flags.StringVar(&file, "export", "", "file with the provider's export (required)")
	flags.StringVar(&until, "until", "", "end of the export's data, as in 2026-01-02T15:04:05Z; later records do not count as missing")
	columnFlags(command, &columns)
	flags.BoolVar(&ignoreAmounts, "ignore-amounts", false, "compare no amounts, also for --apply")
	flags.DurationVar(&since, "since", repair.DefaultReconcileSince, "how far to look back")
	flags.BoolVar(&finish, "finish", false, "run the handlers of the payments that the export proves again, with the same keys, so that they book them")
	flags.BoolVar(&apply, "apply", false, "complete records that the export proves, for you to book by hand")
	flags.StringSliceVar(&release, "release", nil, "after a restore: the consumers that have no outside effect but their calls to this provider")
	flags.StringVar(&explained, "explained", "", "after a restore: a file of the ids that belong to no held record; --apply adds those that it completes")
	cli.Changes(command, func(ctx context.Context, s *cli.Session, _ recordStore, o cli.Order, _ []string) (err error) {
		if provider == "" || file == "" || since <= 0 {
			return cli.WrongUse("--provider and --export are required, and --since must be positive")
		}
		if err := checkColumns(columns); err != nil {
			return err
		}
		columns.OfBank = provider == "bank-transfer"
		action := compare.Action{Reconcile: repair.Reconcile{
			Order: repair.Order{Who: o.Who, Why: o.Why}, Provider: provider, Finish: finish, IgnoreAmounts: ignoreAmounts, Release: release,
		}}
		if flags.Changed("since") {
			action.Since = since
		}
		if action.Until, err = cli.TimeFlag("until", until); err != nil {
			return err
		}
		// An export is large and has no pointers: collecting more often costs little, and keeps the heap near its size.
		defer debug.SetGCPercent(debug.SetGCPercent(30))
		if action.Export, action.Saved, err = loadFile(ctx, file, columns); err != nil {
			return err
		}
		if explained != "" {
			list, err := readExplanations(explained, action.Export, apply)
			if err != nil {
				return fmt.Errorf("--explained: %w", err)
			}
			s.Note("--explained: %s", list.summary())
			action.Explained, action.Explain = list.ids, list.add
		}
		action.Progress = func(compared int) { s.Note("%s compared", cli.Counted(compared, "record")) }
		result, err := cli.Perform(ctx, s, action, o.Dry)
		if err != nil {
			return err
		}
		return (&report{s.Page, action, result, viewOf(action.Export, result, !o.Dry)}).print()
	})
	// A dry run is the default.
	dry := flags.Lookup("dry-run")
	dry.DefValue = "true"
	_ = dry.Value.Set(dry.DefValue) // it is a bool
	command.MarkFlagsMutuallyExclusive("apply", "dry-run")
	command.MarkFlagsMutuallyExclusive("apply", "finish")
	command.PreRunE = func(*cobra.Command, []string) error {
		if apply || finish && !dry.Changed {
			return dry.Value.Set("false")
		}
		return nil
	}
	return command
}

func columnFlags(command *cobra.Command, columns *statement.Columns) {
	flags := command.Flags()
	flags.StringVar(&columns.Key, "key-column", "", "column with the idempotency keys (default idempotency_key)")
	flags.StringVar(&columns.Reference, "reference-column", "", "column with the references; for Stripe events, the metadata field")
	flags.StringVar(&columns.Object, "object-column", "", "column with the payment ids, for an unrecognised format (default object)")
	flags.StringVar(&columns.Status, "status-column", "", "column with the payment status, for an unrecognised format (default took_effect, or status)")
	flags.StringVar(&columns.Amount, "amount-column", "", "column with the gross amounts (default that of the format, or amount_minor, or amount)")
	flags.StringVar(&columns.Currency, "currency-column", "", "column with their ISO 4217 codes (default that of the format, or currency)")
	flags.StringVar(&columns.Code, "currency", "", "ISO 4217 code for rows of a table that name none")
	flags.StringVar((*string)(&columns.Unit), "amount-unit", "", "major (12.50) or minor (1250), for an unrecognised format (default major, if some amount has decimals)")
}

func checkColumns(columns statement.Columns) error {
	switch {
	case columns.Unit != "" && columns.Unit != statement.Major && columns.Unit != statement.Minor:
		return cli.WrongUse("--amount-unit is major or minor")
	case columns.Code != "" && currency.Code(columns.Code) == "":
		return cli.WrongUse("--currency is an ISO 4217 code of three letters, such as EUR")
	}
	return nil
}

// loadFile reads an export, and when its file was saved.
func loadFile(ctx context.Context, name string, columns statement.Columns) (*compare.Export, time.Time, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, time.Time{}, err
	}
	defer file.Close()
	about, err := file.Stat()
	if err != nil {
		return nil, time.Time{}, err
	}
	export, err := Load(ctx, file, columns)
	return export, about.ModTime(), err
}

// Load reads an export in any format. It returns the errors of [statement.Read] and [compare.NewExport].
func Load(ctx context.Context, from io.Reader, columns statement.Columns) (*compare.Export, error) {
	return compare.NewExport(ctx, func(add func(payments.Row) error) (payments.Summary, error) {
		return statement.Read(from, columns, add)
	})
}
