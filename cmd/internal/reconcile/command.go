package reconcile

import (
	"context"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/statement"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/money/currency"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// maxDivergences limits the rows listed per verdict, so that one verdict cannot crowd out another. All are counted.
const maxDivergences = 10_000

type reconcileView struct {
	Applied bool   `json:"applied"`
	Format  string `json:"format"`
	Rows    int    `json:"rows"`
	// Compared counts records. Unknown counts export rows whose key or reference matches none of them.
	Compared int `json:"compared"`
	Unknown  int `json:"unknown"`
	// Amounts counts calls whose stated amount was compared. Unchecked counts the others that have an effect, by reason.
	Amounts   int                       `json:"amounts_compared"`
	Unchecked map[payments.Obstacle]int `json:"amounts_unchecked,omitempty"`
	Counts    map[Verdict]int           `json:"counts"`
	Advice    map[Verdict]string        `json:"advice"`
	Found     []divergenceView          `json:"found"`
	// Held counts the records of that verdict by reason. Unexplained are some of the objects that no record explains after a restore.
	Held        map[string]int `json:"held,omitempty"`
	Unexplained []string       `json:"unexplained,omitempty"`
}

type divergenceView struct {
	What      Verdict  `json:"what"`
	Claim     string   `json:"claim"`
	Consumer  string   `json:"consumer"`
	State     string   `json:"state"`
	Step      string   `json:"step"`
	Operation string   `json:"operation"`
	Reference string   `json:"reference"`
	Objects   []string `json:"objects"`
	Stated    string   `json:"stated,omitempty"`
	Reported  string   `json:"reported,omitempty"`
	Resolved  bool     `json:"resolved"`
	Saga      string   `json:"saga,omitempty"`
}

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

Nothing is changed without --apply, which completes a record with an unknown outcome if the export
proves all its calls. The handler's database writes are not made. It also releases those that are
lacking, redrives their messages, and turns back compensated sagas.
Other differences are not fixed: check them with the provider.

The file of --explained is UTF-8, with one ID of a payment or refund on each line. Commas or spaces
may separate IDs too. A line that begins with # is a comment. A line with other text, even after an
ID, is refused. Only --apply creates a missing file.`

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
	var apply, ignoreAmounts bool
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
	flags.DurationVar(&since, "since", 7*24*time.Hour, "how far to look back")
	flags.BoolVar(&apply, "apply", false, "complete records that the export proves")
	flags.StringSliceVar(&release, "release", nil, "after a restore: the consumers that have no outside effect but their calls to this provider")
	flags.StringVar(&explained, "explained", "", "after a restore: a file of the ids that belong to no held record; --apply adds those that it completes")
	cli.Changes(command, func(ctx context.Context, s *cli.Session, st recordStore, o cli.Order, _ []string) error {
		if provider == "" || file == "" || since <= 0 {
			return cli.WrongUse("--provider and --export are required, and --since must be positive")
		}
		if err := checkColumns(columns); err != nil {
			return err
		}
		now, err := st.Now(ctx)
		if err != nil {
			return err
		}
		r := reconciliation{Page: s.Page, store: st, order: o, Comparison: Comparison{Provider: provider, Since: now.Add(-since), Sure: until != ""}}
		r.IgnoreAmounts, r.restored = ignoreAmounts, restoration{release: release, hasSince: flags.Changed("since")}
		if r.Sure {
			if r.Until, err = endOfData(until, now); err != nil {
				return err
			}
		}
		// An export is large and has no pointers: collecting more often costs little, and keeps the heap near its size.
		defer debug.SetGCPercent(debug.SetGCPercent(30))
		if err := r.load(ctx, file, columns); err != nil {
			return err
		}
		if r.restored.explained, err = readExplanations(explained, r.Export, !o.Dry); err != nil {
			return fmt.Errorf("--explained: %w", err)
		}
		if explained != "" {
			s.Note("--explained: %s", r.restored.explained.summary())
		}
		if err := r.run(ctx); err != nil {
			return err
		}
		return r.print()
	})
	// A dry run is the default.
	dry := flags.Lookup("dry-run")
	dry.DefValue = "true"
	_ = dry.Value.Set(dry.DefValue) // it is a bool
	command.MarkFlagsMutuallyExclusive("apply", "dry-run")
	command.PreRunE = func(*cobra.Command, []string) error {
		if apply {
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

// endOfData parses --until. It rejects a bare date, which has no zone and may or may not include that day.
func endOfData(until string, now time.Time) (time.Time, error) {
	end, err := cli.TimeFlag("until", until)
	if err == nil && end.After(now) {
		err = cli.WrongUse("--until is in the future: no data reach so far")
	}
	return end, err
}

// reconciliation is one comparison under way.
type reconciliation struct {
	cli.Page
	Comparison
	store recordStore
	order cli.Order
	left  int // differences that were not fixed
	view  reconcileView

	restored restoration
}

func (r *reconciliation) load(ctx context.Context, name string, columns statement.Columns) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	if !r.Sure {
		about, err := file.Stat()
		if err != nil {
			return err
		}
		r.Until = about.ModTime()
	}
	if r.Export, err = Load(ctx, file, columns); err != nil {
		return err
	}
	if r.Export.Unsaid > 0 && !r.order.Dry {
		return fmt.Errorf("%s took effect: without took_effect or --status-column a declined payment would complete its order",
			cli.Agreeing(r.Export.Unsaid, "row of the export does not say whether it", "rows of the export do not say whether they"))
	}
	r.view = reconcileView{
		Applied: !r.order.Dry, Format: r.Export.Format, Rows: r.Export.Rows,
		Counts: make(map[Verdict]int), Advice: make(map[Verdict]string), Found: []divergenceView{},
	}
	return nil
}

// run goes through the records page by page, and fetches the next while it compares one.
func (r *reconciliation) run(ctx context.Context) error {
	const page, tellEvery = 1000, 100_000
	if err := r.findHeld(ctx); err != nil {
		return err
	}
	var fetching sync.WaitGroup
	defer fetching.Wait()
	which := store.CallQuery{Provider: r.Provider, Since: r.Since}
	next, err := r.store.ListCalled(ctx, which, page)
	for ; err == nil && len(next) > 0; fetching.Wait() {
		records := next
		which.After = records[len(records)-1].ClaimID
		fetching.Go(func() { next, err = r.store.ListCalled(ctx, which, page) })
		for _, one := range records {
			if err := r.compare(ctx, one); err != nil {
				return err
			}
			if r.view.Compared++; r.view.Compared%tellEvery == 0 {
				r.Note("%s compared", cli.Counted(r.view.Compared, "record"))
			}
		}
	}
	if err == nil {
		err = r.decideHeld(ctx)
	}
	if err != nil {
		return err
	}
	for one := range r.Rest() {
		r.list(one, "completed", false)
	}
	return nil
}

func (r *reconciliation) compare(ctx context.Context, one store.RecordState) error {
	r.learn(one)
	differences, proven := r.Compare(one)
	if proven {
		return r.resolve(ctx, one, store.ResolveCompleted, differences)
	}
	return r.resolve(ctx, one, "", differences)
}

func (r *reconciliation) list(one Difference, state string, resolved bool) {
	if !resolved {
		r.left++
	}
	if r.view.Counts[one.What]++; r.view.Counts[one.What] <= maxDivergences {
		r.view.Found = append(r.view.Found, divergenceView{
			What: one.What, Claim: textOf(one.Claim), Saga: textOf(one.Saga), Consumer: one.Consumer, State: state, Step: one.Step, Operation: mask.Addresses(one.Operation),
			Reference: one.Reference, Objects: one.Objects, Stated: one.Stated, Reported: one.Reported, Resolved: resolved,
		})
	}
}

func textOf(id dedup.ClaimID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

// noteLimits prints what the comparison could not check.
func (r *reconciliation) noteLimits(matched int) {
	counted := func(count int, one, several, rest string) {
		if count > 0 {
			r.Note("%s %s", cli.Agreeing(count, one, several), rest)
		}
	}
	counted(r.Export.Unsaid, "row of the export does not say whether it", "rows of the export do not say whether they",
		"took effect: such rows may be declined payments; name the column by --status-column")
	counted(r.Export.Nameless, "row has", "rows have", "neither a key nor a reference")
	counted(r.Indistinct, "row has", "rows have", "the key of another row and no object, which may mean a second payment; name the column by --object-column")
	counted(r.Unlisted, "call was", "calls were", "not looked for: such an export has no row by which to find one")
	for _, obstacle := range slices.Sorted(maps.Keys(r.Unweighed)) {
		counted(r.Unweighed[obstacle], "call has", "calls have", "an amount that was not compared: "+string(obstacle))
	}
	for _, why := range slices.Sorted(maps.Keys(r.view.Held)) {
		counted(r.view.Held[why], "record stays", "records stay", "held: "+why)
	}
	counted(r.restored.unsent, "dead letter is", "dead letters are", "released, but not sent again: see `oncebox dead causes`")
	if r.Export.Gap != "" {
		r.Note("the export is incomplete: %s", r.Export.Gap)
	}
	if matched == 0 && r.view.Rows > 0 && r.view.Compared > 0 {
		r.Note("no row has a key or reference of these records, which does not mean that they are unpaid: " +
			"handlers have to send provider.Reference along, and --reference-column says where it is")
	}
}

// table lists the differences. It has columns for amounts only if a call has stated one.
func (r *reconciliation) table() cli.Table {
	rows := cli.Table{{"WHAT", "CLAIM", "CONSUMER", "STATE", "STEP", "OPERATION", "OBJECTS", "RESOLVED", "REFERENCE"}}
	amounts := slices.ContainsFunc(r.view.Found, func(one divergenceView) bool { return one.Stated != "" })
	if amounts {
		rows[0] = append(rows[0], "STATED", "REPORTED")
	}
	sagas := len(r.restored.release) > 0 && slices.ContainsFunc(r.view.Found, func(one divergenceView) bool { return one.Saga != "" })
	if sagas {
		rows[0] = append(rows[0], "SAGA")
	}
	for _, one := range r.view.Found {
		for i, object := range one.Objects {
			one.Objects[i] = cli.Printable(object) // JSON would let some control characters pass
		}
		row := []any{one.What, one.Claim, one.Consumer, one.State, one.Step, one.Operation, strings.Join(one.Objects, " "), one.Resolved, one.Reference}
		if amounts {
			row = append(row, one.Stated, one.Reported)
		}
		if sagas {
			row = append(row, one.Saga)
		}
		rows = append(rows, row)
	}
	return rows
}

func (r *reconciliation) print() error {
	var matched int
	matched, r.view.Unknown = r.Export.Matched()
	r.view.Amounts, r.view.Unchecked = r.Weighed, r.Unweighed
	r.noteLimits(matched)
	parts := []any{
		fmt.Sprintf("%s compared; %s to none of them (read as %s, %s)", cli.Counted(r.view.Compared, "record"),
			cli.Agreeing(r.view.Unknown, "key of the export belongs", "keys of the export belong"), r.view.Format, cli.Counted(r.view.Rows, "row")),
		r.table(),
	}
	for _, what := range Verdicts() {
		if count := r.view.Counts[what]; count > 0 {
			r.view.Advice[what] = what.Advice()
			parts = append(parts, "", fmt.Sprintf("%d %s: %s", count, what, what.Advice()))
		}
	}
	switch err := r.Print(r.view, parts...); {
	case err != nil:
		return err
	case r.view.Compared == 0 && r.view.Rows > 0:
		return cli.Found("nothing was compared: no call to a provider of this name was made since then; `oncebox records show` has the names")
	case r.left == 0:
		return nil
	case r.view.Counts[Absent] == r.left && !r.Sure:
		return cli.Found("%s not in the export; use --until to say where its data ends", cli.Agreeing(r.left, "call is", "calls are"))
	}
	return cli.Found("%s attention", cli.Agreeing(r.left, "difference needs", "differences need"))
}
