# What users must change in programs of the last release. Each entry replaces a text in all of that release's programs and pages:
#
#   - break: Settings.Old   # as the changelog names it under Unreleased, between backquotes
#     old: c.Old = true
#     new: c.New = 1
- break: Reading
  old: s.Configure(func(c *oncebox.Settings) { c.Reading = oncebox.Strict })
  new: ""
- break: Guard
  old: "Credentials: client.Options().Credentials})\n\treturn a.deploy("
  new: "Credentials: client.Options().Credentials}, dynamodb.Guard)\n\treturn a.deploy("
- break: Fingerprint
  old: "\treturn oncebox.AddSaga(s, saga.Definition[Order]{\n"
  new: |
    return oncebox.AddSaga(s, saga.Definition[Order]{
    Fingerprint: dedup.Schema{Fields: []dedup.Field{{Name: "Item"}, {Name: "City"}, {Name: "Pieces"}, {Name: "Cents"}}},
- break: Deliver
  old: |2
    	"github.com/oncebox/oncebox/consumer"
    	"github.com/oncebox/oncebox/dedup"
    	"github.com/oncebox/oncebox/outbox"
    	"github.com/oncebox/oncebox/store/memory"
    )

    // A loop of any client passes each message to Deliver, and acks it after nil.
    func ExampleConsumer_Deliver() {
    	ctx, st := context.Background(), memory.New()
    	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("order_id")})
    	if err != nil {
    		log.Fatal(err)
    	}
    	payload, order := []byte(`{"order_id": "o1"}`), struct{ ID string }{"o1"}
    	for range 2 {
    		err := billing.Deliver(ctx, consumer.Delivery{Topic: "orders", Payload: payload}, func(ctx context.Context) error {
    			fmt.Println("billed")
    			return outbox.Append(ctx, st, outbox.Message{Topic: "invoices", Key: order.ID, Payload: payload})
    		})
    		if err != nil {
    			log.Fatal(err)
    		}
    		fmt.Println("acked")
    	}
    	// Output:
    	// billed
    	// acked
    	// acked
    }

    // In observe mode a duplicate is only reported.
    func ExampleConsumer_Deliver_observing() {
    	st := memory.New()
    	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("order_id"), Mode: dedup.Observe})
    	if err != nil {
    		log.Fatal(err)
    	}
    	for range 2 {
    		fmt.Println(billing.Deliver(context.Background(), consumer.Delivery{Topic: "orders", Payload: []byte(`{"order_id": "o1"}`)}, func(context.Context) error {
    			fmt.Print("billed ")
    			return nil
    		}))
    	}
    	// Output:
    	// billed <nil>
    	// billed <nil>
    }
  new: |2
    	"time"

    	"github.com/oncebox/oncebox"
    	"github.com/oncebox/oncebox/consumer"
    	"github.com/oncebox/oncebox/consumer/loop"
    	"github.com/oncebox/oncebox/dedup"
    	"github.com/oncebox/oncebox/store/memory"
    )

    func deliverTwice(mode dedup.Mode) {
    	ctx, stop := context.WithCancel(context.Background())
    	defer stop()
    	feed := &loop.Broker{Horizon: time.Hour}
    	s := oncebox.New(oncebox.On(memory.Backend{Store: memory.New()}), oncebox.Config{Broker: feed, NoSignals: true, NoMetrics: true})
    	oncebox.Handle(s, "billing", "orders", func(context.Context, *memory.Tx, []byte) error {
    		fmt.Println("billed")
    		return nil
    	})
    	s.Configure(func(c *oncebox.Settings) { c.Key, c.Mode = consumer.JSONFields("order_id"), mode }, "billing")
    	s.Go(func(ctx context.Context) error {
    		defer stop()
    		for range 2 {
    			fmt.Println(feed.Deliver(ctx, "billing", consumer.Delivery{Payload: []byte(`{"order_id": "o1"}`)}))
    		}
    		return nil
    	})
    	if err := s.Run(ctx); err != nil {
    		log.Fatal(err)
    	}
    }

    func Example_loop() {
    	deliverTwice(dedup.Enforce)
    	deliverTwice(dedup.Observe)
    	// Output:
    	// billed
    	// <nil>
    	// <nil>
    	// billed
    	// <nil>
    	// billed
    	// <nil>
    }
