package repair_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// tooOld returns a store with a letter for each claim, which runs only as new.
func tooOld(t *testing.T, claims ...dedup.ClaimID) (*roles.Store, []store.Forecast) {
	t.Helper()
	st := memory.New()
	for i, claim := range claims {
		require.NoError(t, st.Quarantine(t.Context(), store.DeadLetter{
			Consumer: store.Consumer{Name: "billing", Retention: time.Hour}, ClaimID: claim, Class: dedup.ClassExpired, Topic: "orders", MessageID: strconv.Itoa(i),
		}))
	}
	seen, err := repair.ListLetters{}.Find(t.Context(), roles.Of(st), 100)
	require.NoError(t, err)
	require.Len(t, seen, len(claims))
	return roles.Of(st), seen
}

var (
	mended    = repair.Order{Who: "ann", Why: "mended"}
	ofBilling = repair.Letters{Selection: triage.Selection{Consumer: "billing"}}
)

// lenientBroker releases and sends any letter.
type lenientBroker struct{ sent int }

func (*lenientBroker) ReleaseLetter(context.Context, store.RedriveOrder) error { return nil }

func (b *lenientBroker) Prepare(context.Context, store.StoredLetter, time.Time) (func() error, error) {
	return func() error { b.sent++; return nil }, nil
}

func TestAsNew_SendsAnIntentOnceAndEachLetterWithoutAClaim(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"selected", "as seen", "released"} {
		st, seen := tooOld(t, dedup.ClaimID{1}, dedup.ClaimID{1}, dedup.ClaimID{}, dedup.ClaimID{})
		broker := new(lenientBroker)
		st.Releasing = broker
		result, err := map[string]func(context.Context, *roles.Store) (repair.LetterResult, error){
			"selected": repair.Redrive{Order: mended, Letters: ofBilling, AsNew: true, Anyway: true}.Do,
			"as seen":  repair.Redrive{Order: mended, Letters: repair.AsSeen(seen), AsNew: true, Anyway: true}.Do,
			"released": repair.Release{Order: mended, Letters: ofBilling, AsNew: true, Sender: broker}.Do,
		}[way](t.Context(), st)
		require.NoError(t, err, way)
		require.Equal(t, 3, result.Done, way)
		require.Len(t, result.Refused, 1, way)
		require.ErrorIs(t, result.Refused[0].Err, store.ErrClaimTaken, way)
		require.Equal(t, way == "released", broker.sent == 3, way)
	}
}

func TestRedrive_NeedsARelayThatIsKnownToBeAlive(t *testing.T) {
	t.Parallel()
	st, _ := tooOld(t, dedup.ClaimID{1})
	action := repair.Redrive{Order: mended, Letters: ofBilling, AsNew: true}
	_, err := action.Do(t.Context(), st)
	require.ErrorAs(t, err, new(repair.NoRelayError))
	st.Operator = nil
	_, err = action.Do(t.Context(), st)
	require.ErrorIs(t, err, repair.ErrRelayUnknown)
}

func TestDrop_OfNoLettersIsNotOfAll(t *testing.T) {
	t.Parallel()
	st, _ := tooOld(t, dedup.ClaimID{1})
	_, err := repair.Drop{Order: mended}.Do(t.Context(), st)
	require.Error(t, err)
	result, err := repair.Drop{Order: mended, Letters: repair.AsSeen(nil)}.Do(t.Context(), st)
	require.NoError(t, err)
	require.Zero(t, result.Done)
}

func errorOf[T any](_ T, err error) error { return err }

func TestActions_NameTheRoleThatAStoreLacks(t *testing.T) {
	t.Parallel()
	ctx, bare := t.Context(), roles.Of(nil)
	for _, err := range []error{
		errorOf(repair.Redrive{Letters: ofBilling}.Do(ctx, bare)), errorOf(repair.Release{Letters: ofBilling}.Do(ctx, bare)),
		errorOf(repair.Book{}.Do(ctx, bare)), errorOf(repair.Resend{}.Do(ctx, bare)), errorOf(repair.Resolve{}.Do(ctx, bare)),
		errorOf(repair.RetryDeferred{}.Do(ctx, bare)), errorOf(repair.ChangeParked{}.Do(ctx, bare)),
		errorOf(repair.ResetOutbox{}.Do(ctx, bare)), errorOf(repair.DecideSagas{}.Do(ctx, bare)),
	} {
		require.ErrorContains(t, err, "lacks the role store.")
	}
}
