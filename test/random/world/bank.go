package world

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/store"
)

// bank is a provider that remembers a key for a day, as Stripe does. Unlike Stripe, it makes a second refund if it is asked to.
// It has no socket.
type bank struct {
	ledger *ledger

	mu        sync.Mutex // guards the rest
	away      bool
	loses     int // answers
	keys      map[string]remembered
	movements []movement
}

type remembered struct {
	at     time.Time
	status int
}

// movement is a charge or a refund. One that an operator has made has no key.
type movement struct {
	kind, id       string
	key, reference string
	at             time.Time
}

func (m movement) String() string { return lineOf(m.kind, m.id) }

func newBank(l *ledger) *bank { return &bank{ledger: l, keys: make(map[string]remembered)} }

// client returns the function with which a process moves money.
func (b *bank) client(killed <-chan struct{}) func(ctx context.Context, kind, id string) error {
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Base: line{b, killed}})
	check(err)
	return func(ctx context.Context, kind, id string) error {
		reference, err := provider.Reference(ctx)
		if err != nil {
			return err
		}
		form := url.Values{"id": {id}, "reference": {reference}}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1/v1/"+kind+"s", strings.NewReader(form.Encode()))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		answer, err := transport.RoundTrip(request)
		if err != nil {
			return provider.Mark(ctx, err)
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return provider.Mark(ctx, errors.New(answer.Status))
		}
		return nil
	}
}

// lookUp is a reconciler, which finds a movement by its reference.
func (b *bank) lookUp(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
	reference, err := provider.Reference(ctx)
	if err != nil {
		return consumer.Finding{}, err
	}
	if b.isAway() {
		return consumer.Finding{}, dedup.NotNow(errors.New("the bank is away"))
	}
	for _, one := range b.statement() {
		if one.reference == reference {
			return consumer.TookEffect(store.Answer{Body: fmt.Appendf(nil, `{"ID":%q}`, one.id)}, "is on the statement"), nil
		}
	}
	return consumer.NothingHappened("is not on the statement"), nil
}

// line is the way from one process to the bank.
type line struct {
	bank   *bank
	killed <-chan struct{}
}

func (l line) RoundTrip(request *http.Request) (*http.Response, error) {
	b := l.bank
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.away || bell.Closed(l.killed) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	if err := request.ParseForm(); err != nil {
		return nil, err
	}
	status := b.answer(movement{
		kind: strings.TrimSuffix(path.Base(request.URL.Path), "s"), id: request.PostForm.Get("id"),
		key: request.Header.Get("Idempotency-Key"), reference: request.PostForm.Get("reference"), at: time.Now(),
	})
	if b.loses > 0 {
		b.loses--
		return nil, io.ErrUnexpectedEOF
	}
	answer := httptest.NewRecorder()
	answer.WriteHeader(status)
	fmt.Fprint(answer, "{}")
	return answer.Result(), nil
}

func (b *bank) answer(asked movement) (status int) {
	if known, ok := b.keys[asked.key]; ok && time.Since(known.at) < day {
		return known.status
	}
	status = http.StatusPaymentRequired
	if asked.kind == "refund" || !b.ledger.declines(asked.id) {
		status, b.movements = http.StatusOK, append(b.movements, asked)
	}
	b.keys[asked.key] = remembered{asked.at, status}
	return status
}

func (b *bank) moveByHand(kind, id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.movements = append(b.movements, movement{kind: kind, id: id, at: time.Now()})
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

func (b *bank) loseAnswer() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.loses++
}

// check is for errors of the rig itself.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
