package service_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// obedient is an operator who does what is advised, and nothing else.
type obedient struct {
	t     *testing.T
	store *roles.Store
	// knows are the premises that are true.
	knows []repair.Premise
	did   []string
}

var byAnn = repair.Order{Who: "ann", Why: "as advised"}

// attend follows the advice for all that is stuck, and reports whether nothing was.
func (o *obedient) attend() (calm bool) {
	facts, err := triage.Gather(o.t.Context(), o.store, store.ReportsCurrent)
	require.NoError(o.t, err)
	for _, need := range facts.Needs() {
		advice := repair.ForNeed(need)
		o.look(advice.Look)
		o.choose(advice.Remedies...)
	}
	return len(facts.Needs()) == 0
}

// choose does the first advice whose premise is true.
func (o *obedient) choose(choices ...repair.Advice) {
	for _, one := range choices {
		if one.If == "" || slices.Contains(o.knows, one.If) {
			o.do(one.Action)
			return
		}
	}
}

func (o *obedient) do(action repair.Action) {
	var err error
	var letters repair.LetterResult
	switch ctx := o.t.Context(); a := action.(type) {
	case repair.Redrive:
		a.Order = byAnn
		letters, err = a.Do(ctx, o.store)
	case repair.Drop:
		a.Order = byAnn
		letters, err = a.Do(ctx, o.store)
	case repair.Resolve:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.DecideSagas:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.ResumeConsumer:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	default:
		o.look(action)
		return
	}
	require.NoError(o.t, err, repair.Line(action))
	require.Empty(o.t, letters.Refused, repair.Line(action))
	o.did = append(o.did, strings.TrimPrefix(repair.Name(action), "oncebox "))
}

func (o *obedient) look(action repair.Action) {
	switch ctx := o.t.Context(); a := action.(type) {
	case repair.ListLetters:
		letters, err := a.Find(ctx, o.store, 100)
		require.NoError(o.t, err)
		for _, one := range letters {
			o.choose(repair.ForLetter(o.store, one, triage.Undoing{}))
		}
	case repair.ListRecords:
		records, err := o.store.Repairs.ListRecords(ctx, a.Query, 100)
		require.NoError(o.t, err)
		for _, one := range records {
			o.choose(repair.ForRecord(one)...)
		}
	case repair.ListSagas:
		instances, err := o.store.Sagas.ListSagas(ctx, a.Saga, a.Set, 0, 100)
		require.NoError(o.t, err)
		for _, one := range instances {
			choices, err := saga.NewOperator(o.store.Sagas).Choices(ctx, one.ID)
			require.NoError(o.t, err)
			o.choose(repair.ForSagas(choices, one)...)
		}
	}
}

func chargeAt(t *testing.T, bank *fakeprovider.Server) func(context.Context, OrderPaid) (int, error) {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	require.NoError(t, err)
	return func(ctx context.Context, o OrderPaid) (int, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, bank.URL+"/v1/charges", strings.NewReader("intent="+o.OrderID))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := (&http.Client{Transport: transport}).Do(request)
		if err != nil {
			return 0, provider.Mark(ctx, err)
		}
		defer answer.Body.Close()
		if answer.StatusCode >= http.StatusMultipleChoices {
			return 0, provider.Mark(ctx, errors.New(answer.Status))
		}
		return answer.StatusCode, nil
	}
}

func TestAdvice_AnOperatorWhoObeysItPutsTheBooksRight(t *testing.T) {
	s := setup(t).shop()
	bank, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
	require.NoError(t, err)
	t.Cleanup(bank.Close)
	bank.Plan("unanswered", fakeprovider.BadGateway)
	var fixed atomic.Bool
	book := func(ctx context.Context, tx pgx.Tx, what, order string) error {
		if order == "broken" && !fixed.Load() {
			return dedup.Permanent(errors.New("no such account"))
		}
		return write(ctx, tx, what, order)
	}
	oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error { return book(ctx, tx, "billed", o.OrderID) })
	oncebox.HandleLeased(s.Service, "paying", "payments", consumer.Manual(), chargeAt(t, bank),
		func(ctx context.Context, tx pgx.Tx, o OrderPaid, _ int) error {
			return book(ctx, tx, "paid", o.OrderID)
		})
	step := func(what string) func(context.Context, pgx.Tx, *purchase) error {
		return func(ctx context.Context, tx pgx.Tx, p *purchase) error { return book(ctx, tx, p.ID, what) }
	}
	shipping := oncebox.AddSaga(s.Service, saga.Definition[purchase]{Name: "shipping", Steps: []saga.Step[purchase]{
		{Name: "pack", Do: oncebox.Step(s.Service, step("packed")), Pivot: true}, {Name: "label", Do: oncebox.Step(s.Service, step("broken"))},
	}})
	s.start()
	send(s, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o1", 2}, OrderPlaced{"broken", 1})
	send(s, "payments", OrderPaid{"unanswered", 1}, OrderPaid{"broken", 1})
	_, err = shipping.Start(t.Context(), keyOfPurchase("parcel"), purchase{ID: "parcel"})
	require.NoError(t, err)
	s.until("all has failed", func() bool {
		_, err := s.Store().SagaRules(t.Context(), "shipping", 1)
		return err == nil && len(s.letters("billing")) == 2 && len(s.letters("paying")) == 2 && s.needs()[triage.ParkedSagas] != ""
	})

	ann := &obedient{t: t, store: roles.Of(s.Store())}
	require.False(t, ann.attend())
	require.Empty(t, ann.did, "each of these repairs needs a person first")

	_, err = repair.PauseConsumer{Order: byAnn, Consumer: "billing"}.Do(t.Context(), ann.store)
	require.NoError(t, err)
	fixed.Store(true)
	send(s, "orders", OrderPlaced{"o2", 2})
	ann.knows = []repair.Premise{repair.IfCauseFixed, repair.IfSentAgain, repair.IfOutcomeUnknown}
	want := []string{"billed o1", "billed o2", "billed broken", "paid unanswered", "paid broken", "parcel packed", "parcel broken"}
	s.until("nothing is stuck", func() bool { return ann.attend() && len(s.book()) >= len(want) })
	require.NoError(t, s.stop())
	require.ElementsMatch(t, want, s.book())
	require.Equal(t, map[string]int{"unanswered": 1, "broken": 1}, bank.Charges())
	require.ElementsMatch(t, []string{
		"consumers resume", "records repeat", "records repeat", "saga retry", "dead redrive", "dead redrive", "dead redrive", "dead drop",
	}, ann.did)
}
