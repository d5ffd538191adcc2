package world

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/random/world/site"
)

var idMember = regexp.MustCompile(`"ID":"(\w+)"`)

// idIn returns the intent that a payload names, or "".
func idIn(payload []byte) string {
	if found := idMember.FindSubmatch(payload); found != nil {
		return string(found[1])
	}
	return ""
}

// produce stores a message and returns its new ID. Producers have a way to the broker even while the services don't.
func (w *world) produce(topic, orderingKey string, value any) string {
	payload, _ := json.Marshal(value) // all messages are plain structs
	metadata := map[string]string{"name": reflect.TypeOf(value).Name(), outbox.MetadataKey: orderingKey}
	id := w.ledger.freshNumber()
	w.site.Send(topic, site.Message{ID: id, Metadata: metadata, Payload: payload})
	return id
}

// orderCents is the amount of an order, unless it reuses a key.
const orderCents = 100

func (w *world) send(s step) {
	s.Verb = "send"
	if one := w.ledger.begin(s); one != nil {
		one.holds = w.holdsKey(one)
		w.sendCopy(one, orderCents, s.Has("unreadable"))
	}
}

func (w *world) resend(s step) {
	if one := w.ledger.intent(s.Name); one.mayBeResent() {
		w.sendCopy(one, orderCents, s.Has("unreadable"))
	} else {
		w.tell("no producer sends %s any more", s.Name)
	}
}

// reuse is a retry with a changed amount.
func (w *world) reuse(s step) {
	if one := w.ledger.intent(s.Name); one.mayBeResent() {
		w.sendCopy(one, orderCents+1, false)
	}
}

func (w *world) sendCopy(of *intent, cents int, unreadable bool) {
	sent := order{ID: of.Name, Account: of.account(), Cents: cents, Email: of.email()}
	made := sentCopy{of: of, at: time.Now(), cents: cents}
	switch {
	case of.Has("credit"):
		made.id, made.unhandled = w.produce(topicOrders, sent.Account, credit(sent)), !w.program.credits
	case unreadable:
		sent.Format = w.ledger.newFormat()
		fallthrough
	default:
		made.id = w.produce(topicOrders, sent.Account, sent)
	}
	w.ledger.copies = append(w.ledger.copies, made)
}

// price sends a version of the one article.
func (w *world) price(s step) {
	one := w.ledger.begin(s)
	if one == nil {
		return
	}
	one.version = 10*len(w.ledger.intents) + 1000
	if s.Has("late") {
		one.version = 1000 - len(w.ledger.intents)
	}
	one.holds = w.holdsKey(one)
	w.ledger.prices = append(w.ledger.prices, sentCopy{of: one, id: w.produce(topicPrices, "article", price{s.Name, "article", one.version})})
	if s.Has("twice") {
		w.produce(topicPrices, "article", price{s.Name, "article", one.version})
	}
}

func (w *world) checkout(s step) {
	if !w.shopPays("direct") {
		s.Words = s.Without("direct")
	}
	if one := w.ledger.begin(s); one != nil {
		w.produce(topicCarts, s.Name, cart{s.Name, one.saga()})
	}
}

// pay reports a payment that a purchase still needs.
func (w *world) pay(s step) {
	one := w.ledger.intent(s.Name)
	if !one.mayBeResent() || len(one.paid) >= one.payments() {
		return
	}
	one.paid = append(one.paid, time.Now())
	event := payment{Number: one.paymentNumber(len(one.paid)), ID: s.Name}
	w.produce(topicPayments, s.Name, event)
	if s.Has("twice") {
		w.produce(topicPayments, s.Name, event)
	}
}

// call is a request with an Idempotency-Key, or a webhook. Its client tries again after each step, until it has a success.
func (w *world) call(s step) {
	if one := w.ledger.begin(s); one != nil {
		one.unanswered = true
	}
}

// buy is a request whose leased handler calls the bank. With "neighbour", another shop has had a request with its key before.
func (w *world) buy(s step) {
	if w.shopPays("buy") {
		if s.Has("neighbour") && w.ledger.intent(s.Name).Verb == "" {
			w.buyAtNeighbour(s.Name)
		}
		w.call(s)
	}
}

// retry is a client that has missed its answer.
func (w *world) retry(s step) {
	if one := w.ledger.intent(s.Name); one.mayBeResent() {
		one.unanswered = true
	}
}

func (w *world) repeatCalls() {
	p := w.homes["shop"].running()
	for _, one := range w.ledger.intents {
		if p == nil || !one.unanswered || !one.mayBeResent() || one.backsOff() {
			continue
		}
		body := strings.NewReader(fmt.Sprintf(`{"ID":%q}`, one.Name))
		request := httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/", body)
		request.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {one.Name}}
		answer := httptest.NewRecorder()
		p.doors[one.Verb].ServeHTTP(answer, request)
		w.tell("%s is answered with %d %q", one.Name, answer.Code, answer.Body)
		one.held = answer.Code == http.StatusConflict
		if answer.Code < http.StatusMultipleChoices && !bell.Closed(p.link.Killed()) {
			one.unanswered, one.answered, one.refusals = false, time.Now(), 0
		} else {
			one.refusals, one.refused = one.refusals+1, time.Now()
		}
	}
}
