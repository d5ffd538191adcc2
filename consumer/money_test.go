package consumer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// mortal is a store for a process that dies: from then on it writes nothing, and so makes no call.
type mortal struct {
	*memory.Store
	// left is how many more times it comes to a write, or from one; negative: it lives.
	left int
}

var errDead = errors.New("the process is dead")

func (m *mortal) lives() bool {
	if m.left == 0 {
		return false
	}
	m.left--
	return true
}

func (m *mortal) write(write func() error) error {
	if !m.lives() {
		return errDead
	}
	if err := write(); m.lives() {
		return err
	}
	return errDead
}

func (m *mortal) OpenCall(ctx context.Context, lease store.RecordLease, call provider.Call) (key string, err error) {
	err = m.write(func() (err error) { key, err = m.Store.OpenCall(ctx, lease, call); return err })
	return key, err
}

func (m *mortal) CloseCall(ctx context.Context, lease store.RecordLease, call provider.Call, outcome provider.Outcome) error {
	return m.write(func() error { return m.Store.CloseCall(ctx, lease, call, outcome) })
}

func (m *mortal) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(context.Context) error) error {
	return m.write(func() error { return m.Store.SettleRecord(ctx, lease, ending, write) })
}

func (m *mortal) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return m.write(func() error { return m.Store.ReleaseRecord(ctx, lease, ended) })
}

// purchase is one order on its way to a provider's model.
type purchase struct {
	t       *testing.T
	profile provider.Profile
	fake    *fakeprovider.Server
	client  *http.Client
	store   *mortal
	leased  *consumer.Leased
	handle  message.HandlerFunc
	id      string
	path    string
	amount  int  // cents; the customer may change it
	tries   int  // of the SDK, in one run
	refused bool // by an answer of 200, after which there is no new generation
	booked  int  // rows of our books
}

// startProvider returns what all purchases at a provider have in common.
func startProvider(t *testing.T, profile provider.Profile) purchase {
	t.Helper()
	fake, err := fakeprovider.Start(profile, fakeprovider.Config{})
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	base := &http.Transport{} // which sends again by itself on connections that were used before
	t.Cleanup(base.CloseIdleConnections)
	client := &http.Client{Transport: base}
	if profile.Header != "" {
		client.Transport, err = provider.NewTransport(profile, provider.TransportConfig{Base: base})
		require.NoError(t, err)
	}
	return purchase{t: t, profile: profile, fake: fake, client: client, id: "order", path: fakeprovider.Paths(profile.Name)[0], amount: 1200, tries: 1}
}

const year = 365 * 24 * time.Hour

func (p *purchase) begin(recovery consumer.Recovery) {
	p.store = &mortal{Store: memory.New(), left: -1}
	leased, err := consumer.NewLeased(p.store, consumer.LeasedConfig{
		Config: consumer.Config{
			Name: "billing", Key: consumer.Metadata("order_id"), MaxAttempts: 5, BusyHold: -1, Retention: 10 * year, Logger: slog.New(slog.DiscardHandler),
		},
		Recovery: recovery, AfterFailure: consumer.RetryFailure,
	})
	require.NoError(p.t, err)
	p.leased = leased
	p.handle = leased.Middleware(func(msg *message.Message) (_ []*message.Message, err error) {
		for range p.tries {
			if err = p.pay(msg.Context()); err == nil {
				return nil, consumer.Settle(msg.Context(), p.book(p.amount))
			}
		}
		return nil, provider.Mark(msg.Context(), err)
	})
}

// pay makes the call, with the key where the provider wants it.
func (p *purchase) pay(ctx context.Context) error {
	outcome, key := provider.Unknown, ""
	if p.profile.Field != "" {
		attempt, err := provider.Begin(ctx, p.profile, provider.AttemptConfig{Operation: "pay", Parameters: map[string]dedup.Value{"amount": dedup.Int(int64(p.amount))}})
		if err != nil {
			return err
		}
		defer func() { _ = attempt.End(ctx, outcome) }() // unless the process is dead
		key = attempt.Key()
	}
	reference, err := provider.Reference(ctx)
	require.NoError(p.t, err)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.fake.URL+p.path, strings.NewReader(fmt.Sprintf(
		`{"intent":%q,"amount":%d,%q:%q,"sender_batch_header":{"sender_batch_id":%q}}`, p.id, p.amount, p.profile.Field, key, reference)))
	require.NoError(p.t, err)
	answer, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return err
	}
	switch outcome = p.profile.Classify(answer.StatusCode, answer.Header, body); {
	case bytes.Contains(body, []byte("Refused")):
		p.refused = true
		return dedup.Permanent(errors.New("card was refused"))
	case !bytes.Contains(body, []byte("pay_")): // it names no payment
		return errors.New(answer.Status)
	}
	return nil
}

func (p *purchase) book(amount int) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		tx, err := memory.TxFrom(ctx)
		if err != nil {
			return err
		}
		p.booked++
		return tx.Put(fmt.Sprint(amount, " in row ", p.booked), "paid")
	}
}

// ours and theirs are the amounts in the two books.
func (p *purchase) ours() (amounts []int) {
	for _, row := range p.store.Keys() {
		amount, err := strconv.Atoi(strings.Fields(row)[0])
		require.NoError(p.t, err)
		amounts = append(amounts, amount)
	}
	return amounts
}

func (p *purchase) theirs() (amounts []int) {
	for _, charge := range p.fake.Books() {
		if charge.Intent == p.id {
			amounts = append(amounts, charge.Amount)
		}
	}
	return amounts
}

// Reconcile looks into the provider's books.
func (p *purchase) Reconcile(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
	if found := p.theirs(); len(found) > 0 {
		return consumer.TookEffect(store.Answer{}, "found"), consumer.Settle(ctx, p.book(found[0]))
	}
	return consumer.NothingHappened("not found"), nil
}

func (p *purchase) unresolved() []store.Unresolved {
	open, err := p.store.Unresolved(p.t.Context(), "billing", 0, 0, 1)
	require.NoError(p.t, err)
	return open
}

// resolve is a person who does the same for what is unknown.
func (p *purchase) resolve() {
	for _, one := range p.unresolved() {
		said := store.Resolution{
			ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation,
			Verb: store.ResolveReopened, Retention: 10 * year, Who: "operator", Why: "has looked",
		}
		var write func(context.Context) error
		if found := p.theirs(); len(found) > 0 {
			said.Verb, write = store.ResolveCompleted, p.book(found[0])
		} else if p.refused { // a release would keep the call that has answered so
			said.Verb = store.ResolveFailed
		}
		require.NoError(p.t, p.store.Resolve(p.t.Context(), said, write))
	}
}

// repeat is a person who can't tell.
func (p *purchase) repeat() {
	for _, one := range p.unresolved() {
		said := store.Resolution{ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Verb: store.ResolveRepeated, Who: "operator", Why: "can't tell"}
		if err := p.store.Resolve(p.t.Context(), said, nil); err != nil {
			require.ErrorIs(p.t, err, store.ErrNotRepeatable)
		}
	}
}

// deliver gives the message to a process, and lets its lease run out. It reports whether that has acked.
func (p *purchase) deliver() (acked bool) {
	msg := order(p.id)
	consumer.WithNackDelay(msg)
	_, err := p.handle(msg)
	p.store.left = -1
	p.advance(time.Minute)
	return err == nil
}

func (p *purchase) advance(by time.Duration) {
	p.store.Advance(by)
	p.fake.Advance(by)
}

var providerFaults = []fakeprovider.Fault{
	fakeprovider.LoseRequest, fakeprovider.LoseAnswer, fakeprovider.HangUp, fakeprovider.ChargeAndBreak, fakeprovider.Break, fakeprovider.BadGateway,
	fakeprovider.Transient, fakeprovider.KeysDown, fakeprovider.Decline, fakeprovider.Refuse, fakeprovider.Invalid, fakeprovider.Throttle,
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

// live plays one history.
func (p purchase) live(seed uint64) {
	random := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(p.profile.Name)))))
	p.id, p.path, p.tries = fmt.Sprint("ONCEBOX_SEED=", seed), pick(random, fakeprovider.Paths(p.profile.Name)...), 1+random.IntN(2)
	// The handler claims more than any provider promises.
	p.begin(pick(random, consumer.SafeToRepeat(year), consumer.SafeToRepeat(year), consumer.Reconcile(&p), consumer.Manual()))
	if random.IntN(6) == 0 { // the next fault meets what net/http sends by itself
		p.fake.Plan(p.id, fakeprovider.HangUp)
	}
	for range random.IntN(6) {
		p.fake.Plan(p.id, pick(random, providerFaults...))
	}
	for range 8 {
		switch random.IntN(8) {
		case 0, 1, 2:
			p.store.left = random.IntN(7)
		case 3:
			p.advance(pick(random, p.profile.Window/2, p.profile.Window-p.profile.Margin, p.profile.Window))
		case 4:
			p.amount++
		case 5:
			p.resolve()
		case 6:
			p.repeat()
		}
		p.deliver()
		require.LessOrEqual(p.t, len(p.theirs()), 1, "%s: charged twice", p.id)
		if len(p.unresolved()) == 0 {
			require.Equal(p.t, p.theirs(), p.ours(), "%s: the books differ, and nobody is told", p.id)
		}
	}
	for range 12 { // the faults come to an end, and so does what the provider has kept
		p.resolve()
		p.advance(max(p.profile.Window, fakeprovider.Unpublished))
		p.deliver()
	}
	require.Empty(p.t, p.unresolved(), p.id)
	require.Equal(p.t, p.theirs(), p.ours(), p.id)
	require.True(p.t, len(p.ours()) == 1 || len(p.ours()) == 0 && p.refused, "%s: paid %d times", p.id, len(p.ours()))
}

func TestMoney_OurBooksAreTheProvidersWhateverHappens(t *testing.T) {
	t.Parallel()
	first, histories := extent.Seed(t)-1, extent.Of[uint64](50, 200) // the one before a history leaves its connection
	profiles := provider.Profiles()
	for _, asked := range []provider.Profile{provider.Square(), provider.Braintree(), provider.GoCardless()} {
		asked.Window, asked.Margin = 24*time.Hour, time.Hour
		profiles = append(profiles, asked)
	}
	for _, profile := range profiles {
		t.Run(profile.Name, func(t *testing.T) {
			t.Parallel()
			at := startProvider(t, profile)
			for seed := range histories {
				at.live(first + seed)
			}
		})
	}
}

func TestMoney_ACorrectedOrderIsPaidUnderANewKey(t *testing.T) {
	t.Parallel()
	for _, profile := range []provider.Profile{provider.StripeV1(), provider.Mangopay(), provider.Square(), provider.TrueLayer()} {
		p := startProvider(t, profile)
		p.begin(consumer.Manual())
		p.fake.Plan(p.id, fakeprovider.Refuse)
		require.False(t, p.deliver())
		p.amount = 990
		require.True(t, p.deliver(), "%s: it has failed for good", profile.Name)
		require.Empty(t, p.unresolved(), profile.Name)
		require.True(t, p.deliver())
		require.Equal(t, [][]int{{990}, {990}}, [][]int{p.ours(), p.theirs()}, profile.Name)
	}
}

func TestMoney_AnErrorThatIsKeptParksAtOnceAndSaysWhereToLook(t *testing.T) {
	t.Parallel()
	for _, profile := range []provider.Profile{provider.StripeV1(), provider.Adyen(), provider.TrueLayer()} {
		p := startProvider(t, profile)
		p.begin(consumer.SafeToRepeat(time.Hour))
		p.fake.Plan(p.id, fakeprovider.Transient, fakeprovider.ChargeAndBreak)
		require.False(t, p.deliver())
		require.True(t, p.deliver())
		letters, err := p.store.Letters(t.Context(), "billing", 1)
		require.NoError(t, err)
		require.Equal(t, dedup.ClassIndeterminate, letters[0].Class)
		require.Contains(t, letters[0].Reason, profile.Find)
	}
}

func TestMoney_WhatAnOperatorRepeatsIsNotTakenForUndone(t *testing.T) {
	t.Parallel()
	p := startProvider(t, provider.StripeV1())
	p.begin(consumer.Manual())
	p.fake.Plan(p.id, fakeprovider.LoseAnswer, fakeprovider.Throttle)
	p.deliver()
	p.repeat()
	require.Empty(t, p.unresolved())
	never, err := p.leased.Forestall(t.Context(), dedup.Key{Scope: dedup.Global, ID: p.id})
	require.NoError(t, err)
	require.False(t, never, "the charge is there")
	p.deliver()
	require.Len(t, p.unresolved(), 1, "a refusal says nothing of the first call")
	p.repeat()
	require.True(t, p.deliver())
	require.Equal(t, [][]int{{1200}, {1200}}, [][]int{p.ours(), p.theirs()})
}
