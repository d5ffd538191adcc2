package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
)

// api is a provider, with the paths of its charges and its refunds.
type api struct {
	profile          provider.Profile
	charges, refunds string
}

// apis are the providers by their words in the opening. They differ in how long they remember a key, in whether they remember
// a failure or a lost answer, and in how they decline.
var apis = map[string]api{
	"stripe":       {provider.StripeV1(), "/v1/charges", "/v1/refunds"},
	"adyen":        {provider.Adyen(), "/v71/payments", "/v71/payments/P1/refunds"},
	"paypal":       {provider.PayPalPaymentsV2(), "/v2/payments/authorizations/1/capture", "/v2/payments/captures/1/refund"},
	"checkout-com": {provider.CheckoutCom(), "/payments", "/payments/pay_1/refunds"},
	"gocardless":   {provider.GoCardless(), "/payments", "/refunds"},
}

// bankFaults are the words of "upset bank". Without one, the answer is lost.
var bankFaults = map[string]fakeprovider.Fault{
	"unsent": fakeprovider.LoseRequest, "throttled": fakeprovider.Throttle, "transient": fakeprovider.Transient,
	"gateway": fakeprovider.BadGateway, "breaks": fakeprovider.Break, "pays-and-breaks": fakeprovider.ChargeAndBreak,
}

// centsOf returns the amount of each movement for an intent. Some intents have the same.
func centsOf(id string) int64 { return 100 + int64(id[len(id)-1]%3) }

// bank is the payment provider. It has no socket. Unlike a real one, it makes a second refund if it is asked to.
type bank struct {
	api
	ledger *ledger
	fake   *fakeprovider.Server

	mu        sync.Mutex // guards the rest, and is held during a call
	away      bool
	faults    []fakeprovider.Fault // of the next calls; an empty one is none
	movements []movement
}

// movement is a charge or a refund, or the fee that comes before one. One that an operator has made has no key.
type movement struct {
	kind, id       string
	key, reference string
}

func (m movement) String() string { return lineOf(m.kind, m.id) }

const feeOf = "fee-of-"

// whole returns the charge or refund of which a movement is a call.
func (m movement) whole() movement {
	return movement{kind: strings.TrimPrefix(m.kind, feeOf), id: m.id}
}

// callsOf returns the kinds of the movements that make a charge or a refund, in their order.
func callsOf(kind string, of *intent) []string {
	if of.Has("split") {
		return []string{feeOf + kind, kind}
	}
	return []string{kind}
}

func newBank(l *ledger, setup words) *bank {
	b := &bank{ledger: l, api: apis[setup.OneOf("stripe", "adyen", "paypal", "checkout-com", "gocardless")]}
	b.fake = fakeprovider.New(b.profile, fakeprovider.Config{OnCharge: func(made fakeprovider.Charge) {
		kind, id, _ := strings.Cut(made.Intent, " ")
		if kind != neighbours {
			b.movements = append(b.movements, movement{kind, id, made.Key, made.Reference})
		}
	}})
	return b
}

// client returns the function with which a process makes a charge or a refund.
func (b *bank) client(killed <-chan struct{}) func(ctx context.Context, kind, id string) error {
	transport, err := provider.NewTransport(b.profile, provider.TransportConfig{Base: line{b, killed}})
	check(err)
	return func(ctx context.Context, kind, id string) error {
		for i, call := range callsOf(kind, b.ledger.intent(id)) {
			if i > 0 && b.ledger.failsBetweenCalls(kind, id) {
				return errors.New("an error of its own")
			}
			if err := b.post(provider.WithAmount(provider.WithStep(ctx, call), centsOf(id), "EUR"), transport, lineOf(call, id)); err != nil {
				return err
			}
		}
		return nil
	}
}

// post makes one call as the manual says.
func (b *bank) post(ctx context.Context, transport http.RoundTripper, line string) error {
	reference, err := provider.Reference(ctx)
	if err != nil {
		return err
	}
	path, body := b.charges, fmt.Sprintf(`{"reference":%q}`, reference)
	if strings.Contains(line, "refund") {
		path = b.refunds
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, fakeprovider.IntentHeader: {line}}
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return provider.Mark(ctx, err)
	}
	defer answer.Body.Close()
	said, err := io.ReadAll(answer.Body)
	if outcome := b.profile.Classify(answer.StatusCode, answer.Header, said); err != nil || outcome != provider.Completed && outcome != provider.Replayed {
		return provider.Mark(ctx, errors.Join(err, errors.New(answer.Status)))
	}
	if bytes.Contains(said, []byte("Refused")) { // Adyen says so with 200
		return dedup.Permanent(errors.New("the card is refused"))
	}
	return nil
}

// lookUp is a reconciler, which finds movements by their references. It can't decide about a fee without its charge or refund.
func (b *bank) lookUp(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
	return b.lookUpAnd(ctx, func(movement) error { return nil })
}

// lookUpAnd calls book with what it finds.
func (b *bank) lookUpAnd(ctx context.Context, book func(movement) error) (consumer.Finding, error) {
	if b.isAway() {
		return consumer.Finding{}, dedup.NotNow(errors.New("the bank is away"))
	}
	finding := consumer.NothingHappened("is not on the statement")
	for _, one := range b.statement() {
		reference, err := provider.Reference(provider.WithStep(ctx, one.kind))
		switch {
		case err != nil:
			return consumer.Finding{}, err
		case one.reference != reference:
		case strings.HasPrefix(one.kind, feeOf):
			finding = consumer.Finding{}
		default:
			return consumer.TookEffect(store.Answer{Body: fmt.Appendf(nil, `{"ID":%q}`, one.id)}, "is on the statement"), book(one)
		}
	}
	return finding, nil
}

// line is the way from one process to the bank.
type line struct {
	bank   *bank
	killed <-chan struct{}
}

func (l line) RoundTrip(request *http.Request) (answer *http.Response, err error) {
	b := l.bank
	b.mu.Lock()
	defer b.mu.Unlock()
	asked := request.Header.Get(fakeprovider.IntentHeader)
	if b.away {
		b.noteFault(asked, fakeprovider.LoseRequest)
	}
	if b.away || bell.Closed(l.killed) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	if id, isCharge := strings.CutPrefix(asked, lineOf("charge", "")); isCharge && b.ledger.declines(id) {
		b.fake.Plan(asked, fakeprovider.Decline)
	} else if len(b.faults) > 0 {
		b.fake.Plan(asked, b.faults[0])
		b.noteFault(asked, b.faults[0])
		b.faults = b.faults[1:]
	}
	defer func() {
		if recover() != nil { // that is how a handler breaks its connection
			err = io.ErrUnexpectedEOF
		}
	}()
	recorder := httptest.NewRecorder()
	b.fake.Handler().ServeHTTP(recorder, request)
	return recorder.Result(), nil
}

func (b *bank) noteFault(call string, met fakeprovider.Fault) {
	kind, id, _ := strings.Cut(strings.TrimPrefix(call, feeOf), " ")
	line := b.ledger.intent(id).lineOfCall(kind)
	if met != "" {
		b.ledger.mark(upset, line)
		b.ledger.mark(doubted, line)
	}
	if met == fakeprovider.Break || met == fakeprovider.ChargeAndBreak {
		b.ledger.mark(spoiled, line)
	}
}

func (b *bank) moveByHand(kind, id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.movements = append(b.movements, movement{kind: kind, id: id})
}

func (b *bank) statement() []movement {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.movements)
}

func (b *bank) has(kind, id string) bool {
	return slices.ContainsFunc(b.statement(), func(one movement) bool { return one.kind == kind && one.id == id })
}

func (b *bank) isAway() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.away
}

func (b *bank) setAway(away bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.away = away
}

// plan gives the next calls these faults.
func (b *bank) plan(faults ...fakeprovider.Fault) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = append(b.faults, faults...)
}

// check is for errors of the rig itself.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
