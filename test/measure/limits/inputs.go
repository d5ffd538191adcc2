//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// joined repeats a text, with commas between. Each # in it becomes the position.
func joined(count int, text string) string {
	if !strings.Contains(text, "#") {
		return strings.TrimSuffix(strings.Repeat(text+",", count), ",")
	}
	var all strings.Builder
	for i := range count {
		all.WriteString(strings.ReplaceAll(text, "#", fmt.Sprintf("%06d", i)) + ",")
	}
	return strings.TrimSuffix(all.String(), ",")
}

func nested(depth int, open, inner, closing string) string {
	return strings.Repeat(open, depth) + inner + strings.Repeat(closing, depth)
}

func orderLines(count int) string {
	return "[" + joined(count, `{"sku":"A-#","name":"Blue widget, large","pieces":2,"price":"12.50","cents":1250}`) + "]"
}

func whatsApp(people int) string {
	return `{"object":"whatsapp_business_account","entry":[{"id":"1","changes":[{"field":"messages","value":{"contacts":[` +
		joined(people, `{"profile":{"name":"Person #"},"wa_id":"49170#"}`) + `],"messages":[` +
		joined(people, `{"from":"49170#","id":"wamid.#","timestamp":"1700000000","type":"text","text":{"body":"hello"}}`) + `]}}]}]}`
}

func inputs() []input {
	return slices.Concat(textInputs(), jsonInputs(), requestInputs(), sagaInputs(), []input{
		{row: "request to a provider", name: "members", usual: 5000, of: func(size int) work { return call("", "{"+joined(size, `"A-#":1`)+"}") }},
		{row: "message", name: "bytes", usual: 99_000, of: func(size int) work { return send(store.Message{Payload: make([]byte, size)}) }},
		{row: "headers of a message", name: "count", usual: 200, of: func(size int) work {
			headers := make(map[string]string)
			for i := range size {
				headers[fmt.Sprintf("name-%06d", i)] = "some value"
			}
			return send(store.Message{Headers: headers})
		}},
	})
}

func jsonInputs() []input {
	unread := func(other string) work { return identify(`{"id":"o1","same":1250,"other":` + other + `}`) }
	compared := func(same string) work { return identify(`{"id":"o1","same":` + same + `}`) }
	return []input{
		{row: "nesting of a payload", name: "flat, with order lines", usual: 5000, of: func(size int) work { return unread(orderLines(size)) }},
		{row: "nesting of a payload", name: "flat, with members", usual: 5000, of: func(size int) work { return unread("{" + joined(size, `"A-#":1`) + "}") }},
		{row: "nesting of a payload", name: "levels", usual: 100, of: func(size int) work { return unread(nested(size, `{"a":`, "1", "}")) }},
		{row: "nesting of a payload", name: "flat, with digits", usual: 10_000, of: func(size int) work { return unread(strings.Repeat("7", size)) }},
		{row: "nesting within a compared field", name: "flat, with order lines", usual: 1000, of: func(size int) work { return compared(orderLines(size)) }},
		{row: "nesting within a compared field", name: "levels", usual: 6, of: func(size int) work { return compared(nested(size, "[", orderLines(100), "]")) }},
		{row: "number in a compared field", name: "digits", usual: 40, of: func(size int) work { return compared("[" + joined(100, strings.Repeat("7", size)) + "]") }},
		{row: "envelopes around a typed message", name: "order lines within", usual: 1000, of: openEnvelope},
		{row: "contract of a consumer", name: "deployments", usual: 100, of: compareDeployment},
	}
}

// openEnvelope reads a CloudEvent whose lines are all spelled otherwise than their type.
func openEnvelope(lines int) work {
	plan := payload.PlanOf(reflect.TypeFor[struct{ Lines []struct{ UnitCents int } }](), []string{"Lines"})
	event := []byte(`{"specversion":"1.0","type":"Order","data":{"lines":[` + joined(lines, `{"unit_cents":1250}`) + `]}}`)
	return func(context.Context) error {
		content, _, err := plan.Unwrap(event)
		if err == nil {
			_, _, err = plan.Fit(content)
		}
		return err
	}
}

// compareDeployment holds a new deployment against so many earlier ones.
func compareDeployment(earlier int) work {
	terms := contract.Terms{Topic: "orders", Keys: map[string]string{"Order": "id"}, Types: map[string]contract.Type{"Order": {Names: []string{"Order"}}}}
	var signed contract.Contract
	for i := range earlier {
		signed.Deployments = append(signed.Deployments, contract.Deployment{Terms: terms, Started: i})
		terms.Ignore = []string{fmt.Sprint("Type", i)}
	}
	return func(context.Context) error {
		return errors.Join(signed.Compare(contract.Start{Terms: terms}).Refusals...)
	}
}

func requestInputs() []input {
	post := func(door string, body func(size int) string) func(int) work {
		return func(size int) work { return accepted(door, body(size)) }
	}
	return []input{
		{row: "JSON that is compared by value", name: "order lines", usual: 1000, of: post("guard", orderLines)},
		{row: "fields of a form", name: "unsorted", usual: 1000, of: postForm},
		{row: "body of a request", name: "bytes that are no JSON", usual: 100_000, of: post("guard", func(size int) string { return strings.Repeat("x", size) })},
		{row: "stored answer", name: "bytes", usual: 100_000, of: func(size int) work {
			answer := make([]byte, size)
			return func(ctx context.Context) error {
				guard, err := guarded(nil, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(answer) })
				if err == nil {
					serve(ctx, guard, "{}")
				}
				return err
			}
		}},
		{row: "body of a webhook", name: "order lines", usual: 1000, of: post("Stripe", func(size int) string { return `{"id":"e1","data":` + orderLines(size) + `}` })},
		{row: "events in a request", name: "count", usual: 1000, of: post("SendGrid", func(size int) string { return "[" + joined(size, `{"event":"open","email":"#@example.com"}`) + "]" })},
		{row: "what the events of a WhatsApp change repeat of it", name: "people", usual: 500, of: post("Meta", whatsApp)},
	}
}

// link is data of any depth.
type link struct {
	Next  *link  `json:",omitempty"`
	Note  string `json:",omitempty"`
	Count int
}

func sagaInputs() []input {
	stock := func(size int) map[string]int {
		stock := make(map[string]int)
		for i := range size {
			stock[fmt.Sprintf("A-%06d", i)] = 1
		}
		return stock
	}
	items := func(size int) []link {
		items := make([]link, size)
		for i := range items {
			items[i].Note = fmt.Sprintf("A-%06d", i)
		}
		return items
	}
	return []input{
		{row: "saga data", name: "members of a map", usual: 5000, of: func(size int) work {
			return step(stock(size), func(stock *map[string]int) { (*stock)["A-000000"]++ })
		}},
		{row: "saga data", name: "the map in encoding/json alone", usual: 5000, control: true, of: func(size int) work { return recode(stock(size)) }},
		{row: "saga data", name: "items of a list", usual: 2000, of: func(size int) work {
			return step(items(size), func(items *[]link) {
				for i := range *items {
					(*items)[i].Count++
				}
			})
		}},
		{row: "saga data", name: "the list in encoding/json alone", usual: 2000, control: true, of: func(size int) work { return recode(items(size)) }},
		{row: "saga data", name: "levels", usual: 90, of: func(size int) work {
			first := new(link)
			for range size {
				first = &link{Next: first, Note: strings.Repeat("x", 100)}
			}
			return step(*first, func(at *link) {
				for ; at != nil; at = at.Next {
					at.Count++
				}
			})
		}},
	}
}

// identify takes the key and the fingerprint of a payload.
func identify(payload string) work {
	msg, key := message.NewMessage("1", []byte(payload)), consumer.JSONFields("id")
	schema := dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "same"}}}
	return func(context.Context) error {
		_, noKey := key.Key(msg)
		_, err := schema.FromJSON(msg.Payload)
		return errors.Join(noKey, err)
	}
}

var someKey = dedup.Key{Scope: dedup.Global, ID: "1"}

func send(one store.Message) work {
	one.Topic = "orders"
	return func(ctx context.Context) error {
		st := memory.New()
		billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.NoMessages()})
		if err == nil {
			_, err = billing.Do(ctx, someKey, func(ctx context.Context) error { return st.Append(ctx, one) })
		}
		return err
	}
}

// answering is a provider without a network.
type answering struct{}

func (answering) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

// call sends a body through the transport, from a leased handler. step is in its path, too.
func call(step, body string) work {
	return func(ctx context.Context) error {
		transport, unfit := provider.NewTransport(provider.PayPalOrdersV2(), provider.TransportConfig{Base: answering{}})
		payments, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
			Config: consumer.Config{Name: "payments", Key: consumer.NoMessages()}, Recovery: consumer.Manual(),
		})
		if err = errors.Join(unfit, err); err != nil {
			return err
		}
		_, err = payments.Do(ctx, consumer.Request{Key: someKey}, func(ctx context.Context) (store.Answer, error) {
			request := httptest.NewRequestWithContext(provider.WithStep(ctx, "s"+step), http.MethodPost, "http://localhost/v2/checkout/orders"+step, strings.NewReader(body))
			request.Header.Set("Content-Type", "application/json")
			answer, err := transport.RoundTrip(request)
			if err != nil {
				return store.Answer{}, err
			}
			return store.Answer{}, answer.Body.Close()
		})
		return err
	}
}

// recode encodes and decodes data, as any step must.
func recode[T any](data T) work {
	return func(context.Context) error {
		text, err := json.Marshal(data)
		return errors.Join(err, json.Unmarshal(text, new(T)))
	}
}

// step runs a saga whose one step changes its data.
func step[T any](data T, change func(*T)) work {
	return func(ctx context.Context) error {
		st := memory.New()
		one, err := saga.New(st, saga.Definition[T]{Name: "counting", Steps: []saga.Step[T]{{
			Name: "count", Do: saga.Local(func(_ context.Context, data *T) error { change(data); return nil }),
		}}})
		if err != nil {
			return err
		}
		runner, err := saga.NewRunner(st, saga.RunnerConfig{}, one)
		if err != nil {
			return err
		}
		if _, err := one.Start(ctx, someKey, data); err != nil {
			return err
		}
		ctx, stop := context.WithCancel(ctx)
		stopped := make(chan error)
		go func() { stopped <- runner.Run(ctx) }()
		ended, err := one.Wait(ctx, someKey)
		stop()
		if <-stopped; err == nil && ended.Status != store.SagaCompleted {
			return fmt.Errorf("saga is %s: %s", ended.Status, ended.Reason)
		}
		return err
	}
}
