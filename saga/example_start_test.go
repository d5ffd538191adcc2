package saga_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// selling is a saga of one step, on which a runner works until stop.
func selling(st *memory.Store) (checkout *saga.Saga[purchase], stop func()) {
	checkout, err := saga.New(st, saga.Definition[purchase]{
		Name:        "checkout",
		Fingerprint: dedup.Schema{Fields: []dedup.Field{{Name: "item"}}},
		Steps: []saga.Step[purchase]{{Name: "charge", Do: saga.Local(func(_ context.Context, o *purchase) error {
			o.Payment = "payment of " + o.ID
			return nil
		})}},
	})
	if err != nil {
		panic(err)
	}
	runner, err := saga.NewRunner(st, saga.RunnerConfig{}, checkout)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- runner.Run(ctx) }()
	return checkout, func() { cancel(); <-stopped }
}

// In a handler the saga begins if the handler's transaction commits.
func ExampleSaga_Start() {
	st := memory.New() // postgres.New in earnest
	checkout, stop := selling(st)
	defer stop()
	orders, err := consumer.New(st, consumer.Config{Name: "orders", Key: consumer.MessageUUID()})
	if err != nil {
		fmt.Println(err)
		return
	}
	handle := func(msg *message.Message) error {
		o := purchase{ID: msg.Metadata.Get("order_id"), Item: string(msg.Payload)}
		_, err := checkout.Start(msg.Context(), dedup.Key{Scope: dedup.Global, ID: o.ID}, o)
		if errors.Is(err, saga.ErrKeyReused) {
			return dedup.Permanent(err) // a different order with the same ID: no retry can help
		}
		return err
	}

	msg := message.NewMessage("message-1", []byte("book"))
	msg.Metadata.Set("order_id", "order-1")
	_, err = orders.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg) })(msg)
	fmt.Println(err)
	order, err := checkout.Wait(context.Background(), dedup.Key{Scope: dedup.Global, ID: "order-1"})
	fmt.Println(order.Status, order.Data.Payment, err)
	// Output:
	// <nil>
	// COMPLETED payment of order-1 <nil>
}

// Over HTTP a request that is sent again joins what it has begun, and gets the same answer.
func ExampleSaga_Wait() {
	checkout, stop := selling(memory.New())
	defer stop()
	buy := func(w http.ResponseWriter, r *http.Request) {
		o := purchase{ID: r.PathValue("id"), Item: r.FormValue("item")}
		key := dedup.Key{Scope: r.Header.Get("X-User"), ID: o.ID} // set by your gateway
		switch _, err := checkout.Start(r.Context(), key, o); {
		case errors.Is(err, saga.ErrKeyReused):
			http.Error(w, "this was another order", http.StatusUnprocessableEntity)
			return
		case err != nil:
			http.Error(w, "please try again", http.StatusServiceUnavailable)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		order, err := checkout.Wait(ctx, key)
		switch {
		case err != nil || order.Status.Parked():
			w.WriteHeader(http.StatusAccepted) // still running: the client repeats the request
		case order.Status == store.SagaRolledBack:
			http.Error(w, "not sold", http.StatusConflict)
		default:
			_, _ = fmt.Fprint(w, order.Data.Payment)
		}
	}

	mux := http.NewServeMux()
	mux.HandleFunc("PUT /orders/{id}", buy)
	for _, item := range []string{"book", "book", "pen"} {
		r, w := httptest.NewRequest(http.MethodPut, "/orders/order-1?item="+item, nil), httptest.NewRecorder()
		r.Header.Set("X-User", "ada")
		mux.ServeHTTP(w, r)
		fmt.Println(w.Code, w.Body)
	}
	// Output:
	// 200 payment of order-1
	// 200 payment of order-1
	// 422 this was another order
}
