//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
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
	return slices.Concat(jsonInputs(), requestInputs(), sagaInputs(), []input{
		{name: "key: bytes", usual: 6500, of: func(size int) work { return claim("", strings.Repeat("é", size/2)) }},
		{name: "user's name: bytes", usual: 6500, of: func(size int) work { return claim(strings.Repeat("é", size/2), "") }},
		{name: "request to a provider: members", usual: 5000, of: func(size int) work { return call("{" + joined(size, `"A-#":1`) + "}") }},
		{name: "outbox message: bytes", usual: 99_000, of: func(size int) work { return send(store.Message{Payload: make([]byte, size)}) }},
		{name: "outbox message: headers", usual: 200, of: func(size int) work {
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
		{name: "JSON, unread: order lines", usual: 5000, of: func(size int) work { return unread(orderLines(size)) }},
		{name: "JSON, unread: members", usual: 5000, of: func(size int) work { return unread("{" + joined(size, `"A-#":1`) + "}") }},
		{name: "JSON, unread: levels", usual: 100, of: func(size int) work { return unread(nested(size, `{"a":`, "1", "}")) }},
		{name: "JSON, unread: digits", usual: 10_000, of: func(size int) work { return unread(strings.Repeat("7", size)) }},
		{name: "JSON, compared: order lines", usual: 1000, of: func(size int) work { return compared(orderLines(size)) }},
		{name: "JSON, compared: levels", usual: 6, of: func(size int) work { return compared(nested(size, "[", orderLines(100), "]")) }},
		{name: "JSON, compared: digits", usual: 40, of: func(size int) work { return compared("[" + joined(100, strings.Repeat("7", size)) + "]") }},
	}
}

func requestInputs() []input {
	post := func(door string, body func(size int) string) func(int) work {
		return func(size int) work { return accepted(door, body(size)) }
	}
	return []input{
		{name: "guard: order lines", usual: 1000, of: post("guard", orderLines)},
		{name: "guard: bytes of an answer", usual: 100_000, of: func(size int) work {
			answer := make([]byte, size)
			return func(ctx context.Context) error {
				guard, err := guarded(nil, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(answer) })
				if err == nil {
					serve(ctx, guard, "{}")
				}
				return err
			}
		}},
		{name: "webhook: order lines", usual: 1000, of: post("Stripe", func(size int) string { return `{"id":"e1","data":` + orderLines(size) + `}` })},
		{name: "webhook: events", usual: 1000, of: post("SendGrid", func(size int) string { return "[" + joined(size, `{"event":"open","email":"#@example.com"}`) + "]" })},
		{name: "webhook: people on WhatsApp", usual: 500, of: post("Meta", whatsApp)},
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
		{name: "saga: members of a map", usual: 5000, of: func(size int) work {
			return step(stock(size), func(stock *map[string]int) { (*stock)["A-000000"]++ })
		}},
		{name: "saga: the map in encoding/json alone", usual: 5000, control: true, of: func(size int) work { return recode(stock(size)) }},
		{name: "saga: items of a list", usual: 2000, of: func(size int) work {
			return step(items(size), func(items *[]link) {
				for i := range *items {
					(*items)[i].Count++
				}
			})
		}},
		{name: "saga: the list in encoding/json alone", usual: 2000, control: true, of: func(size int) work { return recode(items(size)) }},
		{name: "saga: levels", usual: 90, of: func(size int) work {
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

func claim(user, id string) work {
	return func(context.Context) error {
		_, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.ScopeOf("u" + user), ID: "k" + id})
		return err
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

// call sends a body through the transport, from a leased handler.
func call(body string) work {
	return func(ctx context.Context) error {
		transport, unfit := provider.NewTransport(provider.PayPalOrdersV2(), provider.TransportConfig{Base: answering{}})
		payments, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
			Config: consumer.Config{Name: "payments", Key: consumer.NoMessages()}, Recovery: consumer.Manual(),
		})
		if err = errors.Join(unfit, err); err != nil {
			return err
		}
		_, err = payments.Do(ctx, consumer.Request{Key: someKey}, func(ctx context.Context) (store.Answer, error) {
			request := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://localhost/v2/checkout/orders", strings.NewReader(body))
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

// designInput runs `oncebox design`. Its memory is the peak of that process.
func designInput(binary string) input {
	return input{name: "oncebox.yaml: actions", usual: 200, elsewhere: func(ctx context.Context, size int) (_ cost, err error) {
		dir, err := os.MkdirTemp("", "limits")
		if err != nil {
			return cost{}, err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
		actions := strings.ReplaceAll(joined(size, "  charge-#:\n    money: customer # is charged twice\n    key: order #\n    calls: stripe\n"), ",", "")
		if err := os.WriteFile(filepath.Join(dir, "oncebox.yaml"), []byte("actions:\n"+actions), 0o600); err != nil {
			return cost{}, err
		}
		path, err := filepath.Abs(binary)
		if err != nil {
			return cost{}, err
		}
		command := exec.CommandContext(ctx, path, "design", "--allow-unmet") //nolint:gosec // the user has named it
		command.Dir, command.Env = dir, append(os.Environ(), "ONCEBOX_POSTGRES_DSN=", "GOGC=100")
		if out, err := command.CombinedOutput(); err != nil {
			return cost{}, fmt.Errorf("%w: %s", err, out)
		}
		state := command.ProcessState
		peak := float64(state.SysUsage().(*syscall.Rusage).Maxrss)
		if runtime.GOOS != "darwin" { // only that counts in bytes
			peak *= 1024
		}
		return cost{(state.UserTime() + state.SystemTime()).Seconds(), peak}, nil
	}}
}
