package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

type reconcileView struct {
	Applied bool   `json:"applied"`
	Format  string `json:"format"`
	Rows    int    `json:"rows"`
	// Compared counts records. Unknown counts export rows whose key or reference matches none of them.
	Compared int `json:"compared"`
	Unknown  int `json:"unknown"`
	// Amounts counts calls whose stated amount was compared. Unchecked counts the others that have an effect, by reason.
	Amounts   int                        `json:"amounts_compared"`
	Unchecked map[payments.Obstacle]int  `json:"amounts_unchecked,omitempty"`
	Counts    map[compare.Verdict]int    `json:"counts"`
	Advice    map[compare.Verdict]string `json:"advice"`
	Found     []divergenceView           `json:"found"`
	// Held counts the records of that verdict by reason. Unexplained are some of the objects that no record explains after a restore.
	Held        map[string]int `json:"held,omitempty"`
	Unexplained []string       `json:"unexplained,omitempty"`
}

type divergenceView struct {
	What      compare.Verdict `json:"what"`
	Claim     string          `json:"claim"`
	Consumer  string          `json:"consumer"`
	State     string          `json:"state"`
	Step      string          `json:"step"`
	Operation string          `json:"operation"`
	Reference string          `json:"reference"`
	Objects   []string        `json:"objects"`
	Stated    string          `json:"stated,omitempty"`
	Reported  string          `json:"reported,omitempty"`
	Resolved  bool            `json:"resolved"`
	Saga      string          `json:"saga,omitempty"`
}

// report prints the result of a comparison.
type report struct {
	cli.Page
	compare.Action
	compare.Result
	view reconcileView
}

func viewOf(export *compare.Export, result compare.Result, applied bool) reconcileView {
	view := reconcileView{
		Applied: applied, Format: export.Format, Rows: export.Rows, Compared: result.Compared, Unknown: result.Unknown,
		Amounts: result.Weighed, Unchecked: result.Unweighed, Counts: result.Counts,
		Advice: make(map[compare.Verdict]string), Found: make([]divergenceView, 0, len(result.Found)), Held: make(map[string]int),
	}
	for _, one := range result.Found {
		state := "parked saga"
		if one.What != compare.Compensated {
			state = cli.StateOf(store.RecordState{Record: one.Record, Now: one.At})
		}
		view.Found = append(view.Found, divergenceView{
			What: one.What, Claim: textOf(one.Claim), Saga: textOf(one.Saga), Consumer: one.Consumer, State: state, Step: one.Step, Operation: mask.Addresses(one.Operation),
			Reference: one.Reference, Objects: one.Objects, Stated: one.Stated, Reported: one.Reported, Resolved: one.Resolved,
		})
	}
	for why, count := range result.Held {
		view.Held[cli.Printable(why)] += count
	}
	for _, id := range result.Unexplained {
		view.Unexplained = append(view.Unexplained, cli.Printable(id))
	}
	return view
}

func textOf(id dedup.ClaimID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

// noteLimits prints what the comparison could not check.
func (r *report) noteLimits() {
	counted := func(count int, one, several, rest string) {
		if count > 0 {
			r.Note("%s %s", cli.Agreeing(count, one, several), rest)
		}
	}
	counted(r.StrayRefunds, "refund belongs", "refunds belong", "to no record yet: unless its saga is turning back, find out whose it is before you retry sagas")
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
	counted(r.Unsent, "dead letter is", "dead letters are", "released, but not sent again: see "+repair.Mention(repair.ListCauses{}))
	if r.Export.Gap != "" {
		r.Note("the export is incomplete: %s", r.Export.Gap)
	}
	if r.Matched == 0 && r.view.Rows > 0 && r.view.Compared > 0 {
		r.Note("no row has a key or reference of these records, which does not mean that they are unpaid: " +
			"handlers have to send provider.Reference along, and --reference-column says where it is")
	}
}

// table lists the differences. It has columns for amounts only if a call has stated one.
func (r *report) table() cli.Table {
	rows := cli.Table{{"WHAT", "CLAIM", "CONSUMER", "STATE", "STEP", "OPERATION", "OBJECTS", "RESOLVED", "REFERENCE"}}
	amounts := slices.ContainsFunc(r.view.Found, func(one divergenceView) bool { return one.Stated != "" })
	if amounts {
		rows[0] = append(rows[0], "STATED", "REPORTED")
	}
	sagas := len(r.Release) > 0 && slices.ContainsFunc(r.view.Found, func(one divergenceView) bool { return one.Saga != "" })
	if sagas {
		rows[0] = append(rows[0], "SAGA")
	}
	for _, one := range r.view.Found {
		for i, object := range one.Objects {
			one.Objects[i] = cli.Printable(object) // JSON would let some control characters pass
		}
		row := []any{one.What, one.Claim, one.Consumer, cli.StateText(one.State), one.Step, one.Operation, strings.Join(one.Objects, " "), one.Resolved, one.Reference}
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

func (r *report) print() error {
	r.noteLimits()
	parts := []any{
		fmt.Sprintf("%s compared; %s to none of them (read as %s, %s)", cli.Counted(r.view.Compared, "record"),
			cli.Agreeing(r.view.Unknown, "key of the export belongs", "keys of the export belong"), r.view.Format, cli.Counted(r.view.Rows, "row")),
		r.table(),
	}
	for _, what := range compare.Verdicts() {
		if count := r.view.Counts[what]; count > 0 {
			r.view.Advice[what] = what.Advice()
			if what.Done() != "" && r.view.Applied && !slices.ContainsFunc(r.view.Found, func(one divergenceView) bool { return one.What == what && !one.Resolved }) {
				r.view.Advice[what] = what.Done()
			}
			parts = append(parts, "", fmt.Sprintf("%d %s: %s", count, what, r.view.Advice[what]))
		}
	}
	switch err := r.Print(r.view, parts...); {
	case err != nil:
		return err
	case r.view.Compared == 0 && r.view.Rows > 0:
		return cli.Found("nothing was compared: no call to a provider of this name was made since then; `oncebox records show` has the names")
	case r.Left == 0:
		return nil
	case r.view.Counts[compare.Absent] == r.Left && r.Until.IsZero():
		return cli.Found("%s not in the export; use --until to say where its data ends", cli.Agreeing(r.Left, "call is", "calls are"))
	}
	return cli.Found("%s attention", cli.Agreeing(r.Left, "difference needs", "differences need"))
}
