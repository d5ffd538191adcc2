package triage_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// shop is real consumers on a real store.
type shop struct {
	*bed
	random   *rand.Rand
	billing  *consumer.Consumer
	undoing  *consumer.Consumer
	payments *consumer.Leased
	seen     map[store.Prospect]int
	cases    int
	changed  int
}

// intent is an order, with what has really happened to it.
type intent struct {
	*shop
	key      dedup.Key
	claim    dedup.ClaimID
	leased   bool
	messages int
	undone   bool
	// effects counts invoices or charges, and keys are those that the provider remembers.
	effects int
	keys    map[string]bool
}

// How a handler ends.
const (
	succeeds     = "succeeds"
	refuses      = "refuses"
	losesRequest = "loses the request"
	losesAnswer  = "loses the answer"
	failsLater   = "charges, and fails"
)

const day = 24 * time.Hour

func openShop(t *testing.T, seed uint64) *shop {
	t.Helper()
	s := &shop{bed: setup(t), random: rand.New(rand.NewPCG(seed, 0)), seen: make(map[store.Prospect]int)}
	config := func(name string) consumer.Config {
		return consumer.Config{
			Name: name, BusyHold: -1, Logger: slog.New(slog.DiscardHandler),
			Key: consumer.KeyFunc(func(msg *message.Message) (key dedup.Key, err error) {
				key.Scope, key.ID = dedup.Global, msg.Metadata["order"]
				key.At, _ = time.Parse(time.RFC3339, msg.Metadata["at"]) // most have none
				return key, nil
			}),
			Fingerprint: func(msg *message.Message) (dedup.Fingerprint, error) {
				return dedup.Schema{Action: "pay", Fields: []dedup.Field{{Name: "what"}}}.Fingerprint(map[string]dedup.Value{"what": dedup.Bytes(msg.Payload)})
			},
		}
	}
	var errs [3]error
	s.billing, errs[0] = consumer.New(s.Store, config("billing"))
	s.undoing, errs[1] = consumer.New(s.Store, config("undoing"))
	s.payments, errs[2] = consumer.NewLeased(s.Store, consumer.LeasedConfig{Config: config("payments"), Recovery: consumer.Manual()})
	require.NoError(t, errors.Join(errs[:]...))
	for _, name := range []string{"billing", "payments"} {
		s.quarantine(name, "orders", "makes the consumer known")
		require.NoError(t, s.Distrust(t.Context(), store.DistrustOrder{Consumer: name, Until: time.Now().Add(-20 * day), Who: "operator", Why: "restored"}))
	}
	return s
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

func (s *shop) newIntent() *intent {
	i := &intent{shop: s, key: dedup.Key{Scope: dedup.Global, ID: fmt.Sprint(s.random.Uint64())}, leased: s.random.IntN(3) > 0, keys: make(map[string]bool)}
	name := "payments"
	if !i.leased {
		name, i.key.At = "billing", pick(s.random, time.Time{}, time.Now().Add(-time.Duration(s.random.IntN(50))*day).Truncate(time.Second))
	}
	var err error
	i.claim, err = dedup.NewClaimID(name, i.key)
	require.NoError(s.t, err)
	return i
}

func (i *intent) message() *message.Message {
	i.messages++
	msg := message.NewMessage(fmt.Sprint(i.key.ID, "-", i.messages), []byte("12 EUR"))
	msg.Metadata = message.Metadata{"order": i.key.ID, "kafka_topic": "orders", "at": i.key.At.Format(time.RFC3339)}
	return msg
}

// deliver hands a message over until it is acked, or for a while. It reports whether the handler has run.
func (i *intent) deliver(msg *message.Message, end string) (ran bool) {
	handler := func(msg *message.Message) ([]*message.Message, error) {
		ran = true
		return nil, i.handle(msg.Context(), end)
	}
	wrap := i.billing.Middleware
	if i.leased {
		wrap = i.payments.Middleware
	}
	consumer.WithNackDelay(msg)
	for range 2 {
		if _, err := wrap(handler)(msg); err == nil {
			break
		}
	}
	return ran
}

func (i *intent) handle(ctx context.Context, end string) error {
	switch {
	case end == refuses || !i.leased && end != succeeds:
		return dedup.Permanent(errors.New(end))
	case !i.leased:
		i.effects++
		return nil
	}
	attempt, err := provider.Begin(ctx, provider.StripeV1(), provider.AttemptConfig{Operation: "pay", Parameters: map[string]dedup.Value{"cents": dedup.Int(1200)}})
	if err != nil {
		return err
	}
	if end != losesRequest && !i.keys[attempt.Key()] {
		i.effects, i.keys[attempt.Key()] = i.effects+1, true
	}
	if end == losesRequest || end == losesAnswer {
		return errors.New(end)
	}
	if err := attempt.End(ctx, provider.Completed); err != nil || end == succeeds {
		return err
	}
	return dedup.Permanent(errors.New(end))
}

func (i *intent) letters() []store.StoredLetter {
	letters, err := i.reader.ListLetters(i.t.Context(), store.LetterQuery{ClaimID: i.claim}, 100)
	require.NoError(i.t, err)
	return letters
}

// happen lets something happen to the intent.
func (i *intent) happen() {
	ctx, msg := i.t.Context(), i.message()
	switch roll := i.random.IntN(20); {
	case roll < 6:
		i.deliver(msg, pick(i.random, refuses, refuses, losesRequest, losesAnswer, losesAnswer, failsLater, succeeds))
	case roll == 6 && i.messages > 1 && i.standing().Claim != nil:
		msg.Payload = []byte("99 EUR")
		i.deliver(msg, refuses)
	case roll == 7:
		delete(msg.Metadata, "kafka_topic")
		i.deliver(msg, refuses)
	case roll == 8:
		consumer.WithStamp(msg, time.Now().Add(-30*day), "kafka")
		i.deliver(msg, refuses)
	case roll == 9: // another operator
		for _, one := range i.letters()[:min(1, len(i.letters()))] {
			_, _ = i.Redrive(ctx, store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: one.ID, Who: "another", Why: "too"}}) // or is refused
		}
	case roll == 10 && !i.leased:
		msg.Metadata["order"] = msg.UUID
		_, err := i.undoing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
			never, err := i.billing.Forestall(msg.Context(), i.key)
			i.undone = i.undone || never
			return nil, err
		})(msg)
		require.NoError(i.t, err)
	case !i.leased:
	case roll < 13: // two days pass
		i.exec(`UPDATE provider_key SET first_at = first_at - interval '2 days' WHERE claim_id = $1`, i.claim.String())
		i.exec(`UPDATE idempotency_store SET locked_until = locked_until - interval '2 days' WHERE claim_id = $1`, i.claim.String())
		clear(i.keys)
	default:
		i.seeToRecord()
	}
}

// seeToRecord is an operator who tells the truth or can't tell, or a worker that hangs.
func (i *intent) seeToRecord() {
	ctx := i.t.Context()
	found, err := i.FindRecord(ctx, i.claim)
	switch record := found.Record; {
	case err != nil:
		require.ErrorIs(i.t, err, store.ErrNoClaim)
	case record.Released && i.random.IntN(2) == 0:
		_, err = i.Reclaim(ctx, store.RecordClaim{Claim: store.Claim{ID: i.claim, Consumer: found.Consumer}, Key: i.key, Lease: time.Hour}, record.LockVersion)
		require.NoError(i.t, err)
	case record.Unresolved(found.Now, 0):
		truth := pick(i.random, store.ResolveReopened, store.ResolveFailed)
		if i.effects > 0 {
			truth = store.ResolveCompleted
		}
		verb := pick(i.random, truth, store.ResolveRepeated, store.ResolveRepeated)
		err = i.Resolve(ctx, store.Resolution{ClaimID: i.claim, Seen: record.LockVersion, Verb: verb, Retention: day, Who: "operator", Why: "has looked"}, nil)
		require.True(i.t, err == nil || verb == store.ResolveRepeated && errors.Is(err, store.ErrNotRepeatable), "%v", err)
	}
}

func (i *intent) standing() store.Standing {
	found, err := i.reader.Standings(i.t.Context(), []dedup.ClaimID{i.claim})
	require.NoError(i.t, err)
	return found[0]
}

// press redrives a letter as it was seen, and holds what happens against the forecast.
func (i *intent) press(seen store.Forecast, disturbed bool) {
	t, ctx := i.t, i.t.Context()
	i.cases++
	whole, findErr := i.FindLetter(ctx, seen.Letter.ID)
	order := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: seen.Letter.ID, Who: "operator", Why: "fixed", Expect: seen.Prospect, Until: seen.Letter.LastAt}}
	_, err := i.Redrive(ctx, order)
	if err != nil {
		_, stays := i.FindLetter(ctx, seen.Letter.ID)
		require.Equal(t, findErr, stays, "a refusal leaves the letter")
	}
	if errors.Is(err, store.ErrChanged) || errors.Is(err, store.ErrNoLetter) {
		require.True(t, disturbed, "%s: %v", seen.Prospect, err)
		require.NotEqual(t, seen.Prospect, i.forecast(seen.Letter).Prospect)
		i.changed++
		return
	}
	i.seen[seen.Prospect]++
	require.Equal(t, seen.Prospect.Sent(), err == nil, "%s: %v", seen.Prospect, err)
	sent, _ := order.Message(whole, 0) // also of one that is not sent, to see what it would meet
	msg := message.NewMessage(sent.ID, sent.Payload)
	msg.Metadata = sent.Headers
	msg.Metadata["kafka_topic"] = sent.Topic
	switch before := i.effects; seen.Prospect {
	case store.Runs, store.RunsWithSameKeys:
		require.True(t, before == 0 || seen.Prospect == store.RunsWithSameKeys, "an effect is there")
		require.True(t, i.deliver(msg, succeeds), seen.Prospect)
		require.Equal(t, []any{1, triage.TookEffect}, []any{i.effects, triage.ResultOf(i.standing())}, seen.Prospect)
	case store.WindowOver:
		i.deliver(msg, succeeds)
		require.Equal(t, []any{before, store.OutcomeUnknown, triage.CameBack}, []any{i.effects, i.forecast(seen.Letter).Prospect, triage.ResultOf(i.standing())})
	case store.NoKey:
		require.False(t, i.deliver(msg, succeeds))
		require.Equal(t, store.NoKey, i.forecast(seen.Letter).Prospect)
	case store.AlreadyDone:
		require.True(t, before == 1 || i.undone)
	case store.InProgress, store.OutcomeUnknown, store.KeyTaken, store.Undone:
		require.False(t, i.deliver(msg, succeeds), seen.Prospect)
	case store.Unsendable:
		require.ErrorIs(t, err, store.ErrMessage)
	}
	require.LessOrEqual(t, i.effects, 1)
}

func (i *intent) live() {
	if i.random.IntN(30) == 0 {
		msg := i.message()
		delete(msg.Metadata, "order")
		i.deliver(msg, succeeds)
		letters, err := i.ListLetters(i.t.Context(), store.LetterQuery{Class: dedup.ClassInvalidKey}, 1)
		require.NoError(i.t, err)
		i.press(i.forecast(letters[0]), false)
	}
	for range 4 {
		for range 1 + i.random.IntN(4) {
			i.happen()
		}
		if letters := i.letters(); len(letters) > 0 {
			seen, disturbed := i.forecast(pick(i.random, letters...)), i.random.IntN(3) == 0
			if disturbed {
				i.happen()
			}
			i.press(seen, disturbed)
		}
	}
}

// ONCEBOX_FORECASTS says how many cases there are at least. It goes on until it has met each prospect.
func TestForecast_IsWhatThenHappens(t *testing.T) {
	t.Parallel()
	cases := extent.Of(100, 500)
	if given, err := strconv.Atoi(os.Getenv("ONCEBOX_FORECASTS")); err == nil {
		cases = given
	}
	s := openShop(t, extent.Seed(t))
	unmet := func(one store.Prospect) bool { return s.seen[one] == 0 && one != store.Gone }
	for s.cases < cases || slices.ContainsFunc(store.Prospects(), unmet) || s.changed == 0 {
		require.Less(t, s.cases, cases+20_000, "not all were met: %v", s.seen)
		s.newIntent().live()
	}
	t.Logf("%d cases, %d refused as changed, the others %v", s.cases, s.changed, s.seen)
}
