package repair

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// The actions of this file change nothing. Advice names one where the next step depends on what it shows.

// ListLetters lists dead letters. [ForLetter] has the advice for each.
type ListLetters struct{ Selection triage.Selection }

// Arguments implements [Action]. Unless a cause is selected, the consumer comes last, as in the runbook.
func (a ListLetters) Arguments() []string {
	which, consumer := a.Selection, ""
	if which.Cause == "" {
		which.Consumer, consumer = "", which.Consumer
	}
	return append(commandLine{"dead", "list"}, which.Flags()...).text("--consumer", consumer)
}

// Find returns up to limit letters, the newest first. The store needs the roles Repairs and Forecasting.
func (a ListLetters) Find(ctx context.Context, st *roles.Store, limit int) (found []store.Forecast, err error) {
	err = a.Selection.Each(ctx, st, limit, func(one store.Forecast) { found = append(found, one) })
	return found, err
}

// ListCauses groups the dead letters of a consumer, or of all, by [triage.Causes]. [ForCause] has the advice for each.
type ListCauses struct{ Consumer string }

// Arguments implements [Action].
func (a ListCauses) Arguments() []string {
	return commandLine{"dead", "causes"}.text("--consumer", a.Consumer)
}

// ShowLetter shows a dead letter, with the advice of [ForLetter].
type ShowLetter struct{ ID [16]byte }

// Arguments implements [Action].
func (a ShowLetter) Arguments() []string {
	return []string{"dead", "show", dedup.ClaimID(a.ID).String()}
}

// ListRecords lists records by [store.RecordLister]. [ForRecord] has the advice for each.
type ListRecords struct{ Query store.RecordQuery }

// Arguments implements [Action].
func (a ListRecords) Arguments() []string {
	line := commandLine{"records", "list"}
	if a.Query.Which != store.ChooseUnresolved {
		line = line.text("--status", string(a.Query.Which))
	}
	return line.text("--consumer", a.Query.Consumer)
}

// ShowRecord shows a record with its calls to providers. [ForRecord] has the advice if its outcome is unknown. Otherwise
// a person must choose among [LetterActions].
type ShowRecord struct{ Claim dedup.ClaimID }

// Arguments implements [Action].
func (a ShowRecord) Arguments() []string { return []string{"records", "show", a.Claim.String()} }

// ListSagas lists instances of a saga by [store.Sagas]. [ForSagas] has the advice for each.
type ListSagas struct {
	Saga string
	// Set is SagasParked or SagasLive.
	Set store.SagaSet
}

// Arguments implements [Action].
func (a ListSagas) Arguments() []string {
	return append(commandLine{"saga", "list"}.on("--live", a.Set == store.SagasLive), a.Saga)
}

// ListParked lists parked messages of the outbox. [ForParked] has the advice for each.
type ListParked struct {
	// Dead selects those that no relay retries, and After those with a higher number.
	Dead  bool
	After int64
}

// Arguments implements [Action].
func (a ListParked) Arguments() []string {
	line := commandLine{"outbox", "parked"}.on("--dead", a.Dead)
	if a.After > 0 {
		line = line.text("--after", strconv.FormatInt(a.After, 10))
	}
	return line
}

// Each visits the messages by number, until visit returns false. The store needs the role Operator.
func (a ListParked) Each(ctx context.Context, st *roles.Store, visit func(store.ParkedMessage) bool) error {
	const page = 50 // they come with their content, each up to a megabyte or more
	for after := a.After; ; {
		listed, err := st.Operator.ListParked(ctx, after, page, a.Dead)
		if err != nil {
			return err
		}
		for _, one := range listed {
			if !visit(one) {
				return nil
			}
			after = one.Number
		}
		if len(listed) < page {
			return nil
		}
	}
}

// DryRun shows what an action would change.
type DryRun struct{ Of Action }

// Arguments implements [Action].
func (a DryRun) Arguments() []string {
	arguments := a.Of.Arguments()
	return slices.Insert(arguments, nameLength(arguments), "--dry-run")
}

// Inspect shows a view that a person must judge. No further advice follows from it.
type Inspect struct {
	View View
	// Subject is the claim of ViewStory, or the consumer of ViewStale and ViewDeferred.
	Subject string
}

// View is a command that only reads.
type View string

// The views.
const (
	ViewDoctor      View = "doctor"
	ViewTop         View = "top"
	ViewDeployments View = "consumers --deployments"
	ViewOutbox      View = "outbox status"
	ViewStory       View = "story"
	ViewSaga        View = "saga show"
	ViewDeferred    View = "deferred list --consumer"
	ViewStale       View = "versions list --at-least 3 --consumer"
)

// Arguments implements [Action].
func (a Inspect) Arguments() []string {
	arguments := strings.Fields(string(a.View))
	if a.Subject != "" {
		arguments = append(arguments, a.Subject)
	}
	return arguments
}
