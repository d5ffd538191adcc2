package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// RecordsCommand returns `oncebox records`.
func RecordsCommand() *cobra.Command {
	records := &cobra.Command{Use: "records", Short: "Look into payments and other outside calls, and settle an unknown outcome"}
	records.AddCommand(
		listRecordsCommand(), showRecordCommand(),
		resolveCommand(store.ResolveCompleted, "Record that an intent has taken effect",
			"Duplicates are acked from now on. The handler's database writes are not made: make them yourself."),
		resolveCommand(store.ResolveFailed, "Record that an intent has failed permanently",
			"Duplicates get the failure from now on."),
		resolveCommand(store.ResolveReopened, "Let an intent that has not taken effect run again",
			"First confirm with the provider that nothing happened. The next delivery runs with the same provider\n"+
				"keys. If the message is a dead letter, `oncebox dead show` says how to send it again.\n\n"+
				"Calls that have succeeded stay on record, and are not repeated after their window. All others count as\n"+
				"never made: if one of them took effect, use `repeat`."),
		resolveCommand(store.ResolveRepeated, "Let an intent run again with the same keys, although its outcome is unknown",
			"Providers recognise the repeated calls. Each provider window still counts from the first call, and\n"+
				"no call is made after it expires. Other effects of the handler, such as a mail, are repeated. If the\n"+
				"message is a dead letter, `oncebox dead show` says how to send it again."),
	)
	return records
}

// resolvingStore is what it takes to resolve a record.
type resolvingStore interface {
	store.Repairs
	store.Resolver
}

type recordView struct {
	Claim      string      `json:"claim"`
	Consumer   string      `json:"consumer"`
	State      string      `json:"state"`
	Version    int64       `json:"version"`
	Generation int         `json:"generation"`
	Attempts   int         `json:"attempts"`
	CreatedAt  cli.Instant `json:"created_at"`
	LeaseUntil cli.Instant `json:"lease_until"`
	EndedAt    cli.Instant `json:"ended_at"`
	ExpiresAt  cli.Instant `json:"expires_at"`
	Reason     string      `json:"reason,omitempty"`
	Saga       string      `json:"saga,omitempty"`
	Calls      []callView  `json:"calls"`
	// Note is what is known of an unresolved record.
	Note string `json:"note,omitempty"`
}

// state is State for people, with its Note.
func (v recordView) state() string {
	if v.Note == "" {
		return cli.StateText(v.State)
	}
	return cli.StateText(v.State) + ": " + v.Note
}

type callView struct {
	Provider   string      `json:"provider"`
	Step       string      `json:"step"`
	Operation  string      `json:"operation"`
	Generation int         `json:"generation"`
	Outcome    string      `json:"outcome"`
	Times      int         `json:"times"`
	FirstAt    cli.Instant `json:"first_at"`
	Reference  string      `json:"reference"`
	Amount     *int64      `json:"amount_minor,omitempty"`
	Currency   string      `json:"currency,omitempty"`
	Key        string      `json:"key,omitempty"`
}

func viewOfRecord(one store.RecordState) recordView {
	view := recordView{
		Claim: one.ClaimID.String(), Consumer: one.Consumer.Name, State: cli.StateOf(one), Version: one.Record.LockVersion,
		Generation: one.Record.Generation, Attempts: one.Attempts, CreatedAt: cli.Instant(one.CreatedAt), LeaseUntil: cli.Instant(one.Record.LockedUntil),
		EndedAt: cli.Instant(one.Record.CompletedAt), ExpiresAt: cli.Instant(one.Record.ExpiresAt), Calls: []callView{},
	}
	if view.State == "unresolved" {
		view.ExpiresAt = cli.Instant{} // kept until it is resolved
		switch {
		case repair.IsUnbooked(one):
			view.Note = "went through, not booked"
		case parked.IsSuperseded(one.Reason):
			view.Note = "stale"
		case parked.IsRestored(one.Reason):
			view.Note = "restored"
		}
	}
	if !one.Saga.IsZero() {
		view.Saga = one.Saga.String()
	}
	for _, made := range one.Calls {
		call := callView{
			Provider: made.Provider, Step: made.Step, Operation: mask.Addresses(made.Operation), Generation: made.Generation,
			Outcome: string(made.Fate()), Times: made.Times, FirstAt: cli.Instant(made.FirstAt), Reference: made.Reference,
		}
		if made.Amount.Currency != "" {
			call.Amount, call.Currency = &made.Amount.Minor, made.Amount.Currency
		}
		view.Calls = append(view.Calls, call)
	}
	return view
}

func listRecordsCommand() *cobra.Command {
	var consumer, status string
	var limit int
	command := &cobra.Command{
		Use: "list", Short: "List records; by default those whose outcome is unknown", Args: cli.NoArguments,
		Long: "List records; by default those whose outcome is unknown.\n\n" +
			"Of completed and failed records, only the latest 100,000 are searched.",
	}
	command.Flags().StringVar(&consumer, "consumer", "", "only records of this consumer")
	command.Flags().StringVar(&status, "status", "unknown", "unknown, processing, completed or failed")
	command.Flags().IntVar(&limit, "limit", 50, "maximum number of records to list, up to 1000")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.RecordLister, _ []string) error {
		which := store.RecordQuery{Consumer: consumer, Which: store.RecordChoice(status)}
		if status == "unknown" {
			which.Which = store.ChooseUnresolved
		}
		if which.Validate() != nil || limit < 1 || limit > 1000 {
			return cli.WrongUse("--status is unknown, processing, completed or failed, and --limit is from 1 to 1000")
		}
		listed, err := st.ListRecords(ctx, which, limit)
		if err == nil && len(listed) == 0 {
			err = s.Knows(ctx, consumer)
		}
		if err != nil {
			return err
		}
		found, err := servicestate.LoadReconciled(ctx, s.Roles())
		if err != nil {
			return err
		}
		views, rows := []recordView{}, cli.Table{{"CLAIM", "CONSUMER", "STATE", "VERSION", "ATTEMPTS", "CREATED", "LEASE UNTIL", "ENDED", "CALLS", "SAGA"}}
		for _, one := range listed {
			view := fullViewOf(ctx, s, one, found)
			views = append(views, view)
			rows = append(rows, []any{view.Claim, view.Consumer, view.state(), view.Version, view.Attempts, view.CreatedAt, view.LeaseUntil, view.EndedAt, len(view.Calls), view.Saga})
		}
		return s.Print(views, rows)
	})
}

func showRecordCommand() *cobra.Command {
	var of cli.KeyFlags
	var keys bool
	command := &cobra.Command{
		Use: "show [claim id]", Short: "Show a record, with its calls to providers", Args: cli.OneClaim,
		Long: "Show a record, with its calls to providers.\n\n" + fmt.Sprintf(cli.ByKeyOrID, "records show"),
	}
	of.Add(command)
	command.Flags().BoolVar(&keys, "provider-keys", false, "show the provider keys, to search for them at the provider, and the unmasked error")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Repairs, args []string) error {
		id, err := of.ClaimOr(command, args)
		if err != nil {
			return err
		}
		one, err := findRecord(ctx, st, id)
		if err != nil {
			return of.Explain(ctx, s, args, err)
		}
		found, err := servicestate.LoadReconciled(ctx, s.Roles())
		if err != nil {
			return err
		}
		view := fullViewOf(ctx, s, one, found)
		if one.Record.Status != dedup.Completed { // else it is why an earlier run had failed
			view.Reason = shownReason(s, one.Reason, keys)
		}
		switch {
		case repair.IsUnbooked(one) && repair.CanBook(s.Roles()):
			s.Note("if its message is a dead letter, fix the cause and run `%s`", s.Here(repair.Line(repair.Book{})))
		case found.IsPaid(one):
			s.Note("an export has shown its payment, and `oncebox reconcile --finish --dry-run` names that: book it by hand, then complete this record")
		case repair.MayFinish(one):
			s.Note("the provider still knows its keys, so its handler can finish it: `%s --export FILE`",
				s.Here(repair.Line(repair.Reconcile{Provider: one.Calls[len(one.Calls)-1].Provider, Finish: true})))
		case view.State == "unresolved":
			s.Note("find out whether it has taken effect, then see `oncebox records complete`, `fail` or `release`, with --expect-version %d", view.Version)
		}
		calls := cli.Table{{"PROVIDER", "STEP", "OPERATION", "GENERATION", "OUTCOME", "TIMES", "FIRST", "REFERENCE", "AMOUNT"}}
		if keys {
			if err := noteReveal(ctx, s, store.Reveal{Consumer: one.Consumer.Name, ClaimID: id, Why: "records show --provider-keys"}); err != nil {
				return err
			}
			s.Note("these keys can repeat a call or reveal its result: keep them to yourself")
			calls[0] = append(calls[0], "KEY")
		}
		for i, made := range one.Calls {
			call := &view.Calls[i]
			row := []any{call.Provider, call.Step, call.Operation, call.Generation, call.Outcome, call.Times, call.FirstAt, call.Reference, made.Amount.String()}
			if keys {
				call.Key = made.Key
				row = append(row, call.Key)
			}
			calls = append(calls, row)
		}
		return s.Print(view, cli.Table{
			{"FIELD", "VALUE"},
			{"claim", view.Claim}, {"consumer", view.Consumer}, {"state", view.state()}, {"version", view.Version},
			{"generation", view.Generation}, {"attempts", view.Attempts}, {"reason", view.Reason}, {"saga", view.Saga},
			{"created", view.CreatedAt}, {"lease until", view.LeaseUntil}, {"ended", view.EndedAt}, {"expires", view.ExpiresAt},
		}, "", "calls to providers", calls)
	})
}

// fullViewOf adds what is known of a record outside it.
func fullViewOf(ctx context.Context, s *cli.Session, one store.RecordState, found servicestate.Reconciled) recordView {
	view := viewOfRecord(one)
	view.Saga = cmp.Or(view.Saga, triage.InstanceOfCommand(ctx, s.Roles(), one))
	if found.IsPaid(one) {
		view.Note = "paid, not booked"
	}
	return view
}

func findRecord(ctx context.Context, st store.Repairs, id dedup.ClaimID) (store.RecordState, error) {
	one, err := st.FindRecord(ctx, id)
	return one, explainNoRecord(ctx, st, id, err)
}

// explainNoRecord words [store.ErrNoClaim]. If id is a transactional claim, it names the right command.
func explainNoRecord(ctx context.Context, st store.Repairs, id dedup.ClaimID, err error) error {
	if !errors.Is(err, store.ErrNoClaim) {
		return err
	}
	if _, claimErr := st.FindClaim(ctx, id); claimErr == nil {
		return fmt.Errorf("claim %s is one of the transactional path; see `%s`", id, repair.Line(repair.ShowClaim{Claim: id}))
	}
	return fmt.Errorf("record %s: %w: it has not begun, or is forgotten; see `%s`", id, store.ErrNoClaim, repair.Line(repair.Inspect{View: repair.ViewStory, Subject: id.String()}))
}

// resolveCommand returns a command that resolves an unknown outcome.
func resolveCommand(verb store.Verb, short, long string) *cobra.Command {
	var seen int64
	name := repair.Resolve{Verb: verb}.Word()
	command := &cobra.Command{
		Use: name + " <claim id>", Short: short, Args: cobra.ExactArgs(1),
		Long: short + ".\n\n" + long + "\n\n" +
			"The record must have an unknown outcome, and must not have changed since you inspected it: pass the\n" +
			"version from `oncebox records show` as --expect-version.",
	}
	command.Flags().Int64Var(&seen, "expect-version", 0, "the record's version, from 'oncebox records show' (required)")
	var noResult bool
	if verb == store.ResolveCompleted {
		command.Flags().BoolVar(&noResult, "without-result", false, "complete a saga's command although its compensation then lacks the result")
	}
	return cli.Changes(command, func(ctx context.Context, s *cli.Session, st resolvingStore, o cli.Order, args []string) error {
		id, err := cli.ClaimNamed(args[0])
		if err != nil {
			return err
		}
		if seen < 1 {
			return cli.WrongUse("--expect-version is missing; see `oncebox records show %s`", id)
		}
		action := repair.Resolve{Order: orderOf(o), Claim: id, Version: seen, Verb: verb, WithoutResult: noResult}
		one, err := action.Plan(ctx, s.Roles())
		if err != nil {
			return explainNoRecord(ctx, st, id, explainRefusal(one, seen, err))
		}
		noteDenied(s, verb, action.Denies(one))
		if !o.Dry {
			answered, err := action.Do(ctx, s.Roles())
			if repair.IsRecordRefusal(err) {
				return fmt.Errorf("record %s has changed meanwhile; look at it again: %w", id, err)
			}
			if err != nil {
				return err
			}
			if answered {
				s.Note("this is a saga's command, and its saga gets the answer; the dead letter can be dropped")
			}
			if one, err = findRecord(ctx, st, id); err != nil {
				return err
			}
		}
		view := viewOfRecord(one)
		said := fmt.Sprintf("record %s: %s", id, cli.StateText(view.State))
		if verb == store.ResolveRepeated {
			said = fmt.Sprintf("record %s: runs again with the same keys, once its message comes; redrive its dead letter", id)
		}
		if o.Dry {
			said = fmt.Sprintf("record %s has an unknown outcome; %s would change that", id, name)
		}
		return s.Print(view, said)
	})
}

// noteDenied warns of calls that speak against a decision; for a release, see [store.ProviderCalls].DismissCalls.
func noteDenied(s *cli.Session, verb store.Verb, calls repair.CallCounts) {
	made, succeeded, unanswered := calls.Made, calls.Succeeded, calls.Unanswered
	if verb == store.ResolveFailed {
		if succeeded > 0 {
			s.Note("%d of this record's %d calls succeeded; recording a failure does not undo those", succeeded, made)
		}
		return
	}
	if succeeded > 0 {
		s.Note("%d of this record's %d calls succeeded; a release keeps those on record, so they are not repeated after their window", succeeded, made)
	}
	if unanswered > 0 && made > 1 {
		s.Note("%d of this record's %d calls had no clear answer; a release declares that none of those took effect", unanswered, made)
	}
}

// explainRefusal words an error of [repair.Resolve.Plan].
func explainRefusal(one store.RecordState, seen int64, err error) error {
	record := one.Record
	switch state := cli.StateOf(one); {
	case errors.Is(err, repair.ErrOtherVersion):
		return fmt.Errorf("record %s is at version %d, not %d: it has changed since you looked; look again", one.ClaimID, record.LockVersion, seen)
	case errors.Is(err, repair.ErrSuperseded):
		return fmt.Errorf("record %s: %w; find out what happened, then complete or fail it", one.ClaimID, err)
	case errors.Is(err, store.ErrNotRepeatable):
		return fmt.Errorf("record %s: %w; find out what happened, then complete, fail or release it", one.ClaimID, err)
	case !errors.Is(err, repair.ErrNotUnresolved):
		return err
	case state == "owned":
		left := record.LockedUntil.Sub(one.Now)
		return fmt.Errorf("record %s is running: its lease lasts until %v, for %v more, unless it is extended",
			one.ClaimID, cli.Instant(record.LockedUntil), cli.Age(left))
	case state == "released":
		return fmt.Errorf("record %s waits for its next delivery, which will run it", one.ClaimID)
	default:
		return fmt.Errorf("record %s is %s: its outcome is known", one.ClaimID, state)
	}
}
