package world

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// The mall has only the parts that its story needs:
//
//	orders   ─► billing, billing-2 ─► invoices ─► paying ─► the bank
//	         │                     └► reminders ─► reminding, ten minutes later
//	         └► mailer, auditing
//	carts    ─► selling ─► a saga ─► stock, till ─► the bank; it awaits payments ─► clearing, deposit, balance
//	prices   ─► pricing, which skips older versions
//	requests and webhooks ─► notes ─► noting
//	requests to buy, and the job dues ─► the bank
//
// Each effect in a database is a line of its books, such as "billing o1". Every message has the ID of its intent.
const (
	topicOrders, topicInvoices, topicReminders = "orders", "invoices", "reminders"
	topicCarts, topicPayments, topicAnswers    = "carts", "payments", "answers"
	topicDepot, topicTill, topicNotes          = "depot", "till", "notes"
	topicPrices                                = "prices"
)

// The messages.
type (
	order struct {
		ID      string `once:"key"`
		Account string `once:"order"`
		Cents   int    `once:"same"`
		Email   string
		// Format is set in a message that the consumers can't read until the cause is fixed.
		Format string `json:",omitempty"`
	}
	credit  order
	invoice struct {
		Number string `once:"key"`
		ID     string `once:"same"`
	}
	price struct {
		ID      string `once:"key,nofingerprint"`
		Article string `once:"order"`
		Version int    `once:"version"`
	}
	note struct {
		ID string `once:"key,nofingerprint"`
	}
	cart struct {
		ID   string `once:"key"`
		Saga string `once:"same"`
	}
	payment struct {
		Number string `once:"key"`
		ID     string `once:"same"`
	}

	reserve struct{ ID string }
	release struct{ ID string }
	charge  struct{ ID string }
	refund  struct{ ID string }
	receipt struct{ ID string }

	// purchase is the data of a saga.
	purchase struct {
		ID       string
		Payments []string
	}
)

// paymentTimeout is how long a saga waits for each payment.
const paymentTimeout = 30 * time.Minute

// reader is a consumer.
type reader struct{ name, topic, service string }

// readers returns the consumers of a program.
func (w *world) readers(of program) (all []reader) {
	add := func(has bool, service, topic string, names ...string) {
		for _, name := range names {
			if has {
				all = append(all, reader{name, topic, service})
			}
		}
	}
	sagas := mentions(w.story, "checkout")
	add(!of.replaced, "shop", topicOrders, "billing")
	add(of.rebuilt, "shop", topicOrders, "billing-2")
	add(of.mailer, "shop", topicOrders, "mailer")
	add(w.setup.HasAny("loops", "routed"), "shop", topicOrders, "auditing")
	add(w.setup.Has("reminders"), "shop", topicReminders, "reminding")
	add(w.setup.Has("paying"), "payments", topicInvoices, "paying")
	add(mentions(w.story, "request") || mentions(w.story, "hook"), "shop", topicNotes, "noting")
	add(mentions(w.story, "price"), "shop", topicPrices, "pricing")
	add(sagas, "shop", topicCarts, "selling")
	add(sagas, "shop", topicAnswers, "answering")
	add(sagas, "depot", topicDepot, "stock")
	add(sagas, "payments", topicTill, "till")
	add(mentions(w.story, "transfer"), "shop", topicPayments, "clearing")
	add(mentions(w.story, "layaway"), "shop", topicPayments, "deposit", "balance")
	return all
}

func (w *world) reader(name string) (_ reader, ok bool) {
	all := w.readers(w.program)
	i := slices.IndexFunc(all, func(one reader) bool { return one.name == name })
	if i < 0 {
		return reader{}, false
	}
	return all[i], true
}

// The names under which the shop calls the bank itself: in leased steps, in requests, and in a job.
const performer, cashier, collector = "charging", "cashing", "dues"

// shopPays reports whether the shop has the part for such a word. It has only if one database has all payments, so that one statement fits it.
func (w *world) shopPays(word string) bool {
	return mentions(w.story, word) && w.homes["shop"] == w.homes["payments"]
}

// service is the program of one process. Its handlers use only those fields of the world that never change.
type service[Tx any] struct {
	*oncebox.Service[Tx]
	world   *world
	process *process
	joined  *postgres.JoinedPool // or nil
}

func newService[Tx any](w *world, db *database, p *process, on oncebox.Database[Tx]) service[Tx] {
	from := w.brokerOf(p)
	if p.feed != nil {
		from = p.feed
	}
	s := service[Tx]{world: w, process: p, Service: oncebox.New(on, oncebox.Config{
		Broker: from, Migrate: true, NoSignals: true, NoMetrics: true, Logger: w.logger().With("database", db.number),
	})}
	if st, is := s.Store().(*postgres.Store); is && w.setup.Has("joined") {
		s.joined = st.Joined()
	}
	s.describe()
	for _, one := range w.readers(p.program) {
		switch {
		case w.homes[one.service] != db:
		case w.isLoop(one):
			s.Go(func(ctx context.Context) error { return s.loop(ctx, one) })
		case w.isRouted(one):
			s.route(one)
		default:
			s.subscribe(one)
			s.Configure(func(c *oncebox.Settings) { p.program.configure(c, one, db.number) }, one.name)
			if p.feed != nil {
				s.Go(func(ctx context.Context) error { return s.feed(ctx, one) })
			}
		}
	}
	if db == w.homes["shop"] && w.shopPays("buy") {
		s.openCashier()
	}
	if db == w.homes["shop"] {
		for _, one := range w.jobs() {
			s.addJob(one)
		}
	}
	s.Go(func(ctx context.Context) error {
		close(p.started)
		<-ctx.Done()
		return nil
	})
	return s
}

// job books a line at each run, or makes a charge.
type job struct {
	effect  string
	every   time.Duration
	catchUp jobs.CatchUp
}

func (w *world) jobs() (all []job) {
	if w.setup.Has("job") {
		all = append(all, job{"closing", 10 * time.Minute, jobs.Latest}, job{"reporting", day, jobs.All})
	}
	if w.shopPays("dues") {
		all = append(all, job{"charge", time.Hour, jobs.Latest})
	}
	return all
}

func idOfRun(at time.Time) string { return at.UTC().Format(time.RFC3339) }

func (j job) lineAt(at time.Time) string { return lineOf(j.effect, idOfRun(at)) }

func (s service[Tx]) addJob(j job) {
	config := jobs.Config{Name: j.effect, Every: j.every, CatchUp: j.catchUp}
	if j.effect == "charge" {
		move := s.world.bank.client(s.process.link.Killed())
		config.Name, config.Recovery = collector, dedup.SafeToRepeat
		config.Do = func(ctx context.Context, at time.Time) error { return move(ctx, j.effect, idOfRun(at)) }
		s.Job(config)
		return
	}
	oncebox.AddJob(s.Service, config, func(ctx context.Context, tx Tx, at time.Time) error {
		if at.After(time.Now()) || !at.Equal(at.Truncate(j.every)) {
			s.world.ledger.trespass(fault{revived, "a job runs off its schedule", j.lineAt(at)})
		}
		return s.write(ctx, tx, j.lineAt(at))
	})
}

func (s service[Tx]) describe() {
	orders := oncebox.Type[order]{Decode: func(payload []byte) (o order, err error) {
		if err := json.Unmarshal(payload, &o); err != nil {
			return o, err
		}
		if !s.world.ledger.isReadable(o) {
			return o, errors.New("unknown format")
		}
		return o, nil
	}}
	if s.process.program.rekeyed {
		orders.Key = func(o order) string { return dedup.JoinParts(o.Account, o.ID) }
	}
	if s.world.setup.Has("tenants") {
		orders.Tenant = func(o order) string { return o.Account }
		oncebox.Describe(s.Service, oncebox.Type[credit]{Tenant: func(c credit) string { return c.Account }})
	}
	oncebox.Describe(s.Service, orders)
}

func (s service[Tx]) subscribe(r reader) {
	switch r.name {
	case "billing", "billing-2", "mailer":
		addBilling[order](s, r)
		if s.process.program.credits {
			addBilling[credit](s, r)
		}
	case "reminding", "noting":
		oncebox.Handle(s.Service, r.name, r.topic, func(ctx context.Context, tx Tx, n note) error { return s.run(ctx, tx, r.name, r.name, n.ID) })
		if r.name == "noting" {
			s.openDoors()
		}
	case "pricing":
		oncebox.Handle(s.Service, r.name, r.topic, func(ctx context.Context, tx Tx, p price) error { return s.run(ctx, tx, r.name, r.name, p.ID) })
	case "paying":
		s.addPaying(r)
	case "selling":
		s.addSagas(r)
	case "answering":
		s.SagaAnswers(r.name, r.topic)
	case "stock":
		oncebox.HandleCommand(s.Service, r.name, r.topic,
			func(ctx context.Context, tx Tx, c reserve) (receipt, error) {
				return receipt(c), s.run(ctx, tx, r.name, "reserve", c.ID)
			},
			func(ctx context.Context, tx Tx, c release, _ receipt) error {
				return s.run(ctx, tx, r.name, "release", c.ID)
			})
	case "till":
		s.addTill(r)
	}
}

func addBilling[T order | credit, Tx any](s service[Tx], r reader) {
	if !s.process.program.options[0].Has("handle-all") {
		oncebox.Handle(s.Service, r.name, r.topic, func(ctx context.Context, tx Tx, one T) error { return s.bill(ctx, tx, r.name, order(one).ID) })
		return
	}
	oncebox.HandleAll(s.Service, r.name, r.topic, func(ctx context.Context, tx Tx, all []T) (err error) {
		for i := 0; i < len(all) && err == nil; i++ {
			err = s.bill(oncebox.ContextOf(ctx, i), tx, r.name, order(all[i]).ID)
		}
		return err
	})
}

// run is a handler's whole work, unless it publishes. It fails only after its write.
func (s service[Tx]) run(ctx context.Context, tx Tx, consumer, effect, id string) error {
	s.world.ledger.noteRun(consumer, id)
	return s.book(ctx, tx, effect, id)
}

// write adds a line to the books.
func (s service[Tx]) write(ctx context.Context, tx Tx, line string) error {
	if s.joined != nil {
		return s.world.site.Book(ctx, s.joined, line)
	}
	return s.world.site.Book(ctx, tx, line)
}

func (s service[Tx]) book(ctx context.Context, tx Tx, effect, id string) error {
	if err := s.write(ctx, tx, lineOf(effect, id)); err != nil {
		return err
	}
	return s.world.ledger.failureOf(effect, id)
}

func (s service[Tx]) bill(ctx context.Context, tx Tx, consumer, id string) error {
	if consumer == "mailer" {
		return s.run(ctx, tx, consumer, consumer, id)
	}
	s.world.ledger.noteRun(consumer, id)
	made, run := invoice{Number: id, ID: id}, s.world.ledger.beginRun()
	named := func(m *outbox.Message) { m.Headers[runHeader] = run }
	var err error
	if s.world.setup.Has("made-keys") {
		made.Number, err = oncebox.StableID(ctx, "invoice")
	}
	if err == nil {
		err = oncebox.Publish(ctx, topicInvoices, made, named, func(m *outbox.Message) { m.Key = s.world.ledger.intent(id).account() })
	}
	if err == nil && s.world.setup.Has("reminders") {
		err = oncebox.Publish(ctx, topicReminders, note{id}, named, func(m *outbox.Message) { m.Delay = reminderDelay })
	}
	if err == nil {
		err = s.write(ctx, tx, lineOf(consumer, id)+beforeRun+run)
	}
	if err != nil {
		return err
	}
	return s.world.ledger.failureOf(consumer, id)
}

func (s service[Tx]) recovery() consumer.Recovery {
	switch {
	case s.world.setup.Has("manual"):
		return consumer.Manual()
	case s.world.setup.Has("reconciler"):
		return consumer.Reconcile(consumer.ReconcilerFunc(s.world.bank.lookUp))
	}
	return consumer.SafeToRepeat(23 * time.Hour)
}

func (s service[Tx]) recoveryOfPaying() consumer.Recovery {
	if s.world.setup.Has("abandon") {
		return consumer.Abandon()
	}
	return s.recovery()
}

func (s service[Tx]) addPaying(r reader) {
	move := s.world.bank.client(s.process.link.Killed())
	oncebox.HandleLeased(s.Service, r.name, r.topic, s.recoveryOfPaying(),
		func(ctx context.Context, due invoice) (receipt, error) {
			s.world.ledger.noteRun(r.name, due.ID)
			return receipt{due.ID}, move(ctx, "charge", due.ID)
		},
		func(ctx context.Context, tx Tx, due invoice, _ receipt) error { return s.book(ctx, tx, r.name, due.ID) })
	if s.world.setup.Has("message-ids") {
		s.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() }, r.name)
	}
	if s.world.setup.Has("retry-failure") {
		s.Configure(func(c *oncebox.Settings) { c.AfterFailure = consumer.RetryFailure }, r.name)
	}
}

func (s service[Tx]) addTill(r reader) {
	move := s.world.bank.client(s.process.link.Killed())
	call := func(ctx context.Context, kind, id string) (receipt, error) {
		s.world.ledger.noteRun(r.name, id)
		return receipt{id}, move(ctx, kind, id)
	}
	oncebox.HandleCommandLeased(s.Service, r.name, r.topic, s.recovery(),
		func(ctx context.Context, c charge) (receipt, error) { return call(ctx, "charge", c.ID) },
		func(ctx context.Context, tx Tx, c charge, _ receipt) error { return s.book(ctx, tx, "charge", c.ID) },
		func(ctx context.Context, c refund, _ receipt) (receipt, error) { return call(ctx, "refund", c.ID) },
		func(ctx context.Context, tx Tx, c refund, _ receipt) error { return s.book(ctx, tx, "refund", c.ID) })
}

// addSagas adds four kinds of purchase. A card is charged at once. A transfer is charged, and then awaited. A layaway awaits two payments.
// A direct purchase calls the bank itself, in a leased step, and books nothing of that.
func (s service[Tx]) addSagas(selling reader) {
	type sagaStep = saga.Step[purchase]
	reserving := sagaStep{
		Name:       "reserve",
		Do:         oncebox.Send(s.Service, topicDepot, func(p *purchase) reserve { return reserve{p.ID} }),
		Compensate: oncebox.Send(s.Service, topicDepot, func(p *purchase) release { return release{p.ID} }),
	}
	charging := sagaStep{
		Name:       "charge",
		Do:         oncebox.Send(s.Service, topicTill, func(p *purchase) charge { return charge{p.ID} }),
		Compensate: oncebox.Send(s.Service, topicTill, func(p *purchase) refund { return refund{p.ID} }),
	}
	confirming := sagaStep{Name: "confirm", Do: oncebox.Step(s.Service, func(ctx context.Context, tx Tx, p *purchase) error {
		err := s.book(ctx, tx, "confirm", p.ID)
		for _, number := range p.Payments {
			err = errors.Join(err, s.book(ctx, tx, "payment", number))
		}
		return err
	})}
	rejecting := oncebox.Step(s.Service, func(ctx context.Context, tx Tx, p *purchase) error { return s.book(ctx, tx, "reject", p.ID) })

	sagas := make(map[string]*saga.Saga[purchase])
	add := func(kind string, steps ...sagaStep) {
		sagas[kind] = oncebox.AddSaga(s.Service, saga.Definition[purchase]{Name: kind, Steps: steps, RolledBack: rejecting})
	}
	add("card", reserving, charging, confirming)
	if mentions(s.world.story, "transfer") {
		add("transfer", reserving, charging, s.awaiting("transfer", "clearing"), confirming)
	}
	if mentions(s.world.story, "layaway") {
		add("layaway", reserving, s.awaiting("layaway", "deposit"), s.awaiting("layaway", "balance"), confirming)
	}
	if s.world.shopPays("direct") {
		by, move := s.Performer(s.process.program.nameOf(performer), s.recovery()), s.world.bank.client(s.process.link.Killed())
		calling := func(kind string) saga.Action[purchase] {
			return saga.Leased(by, func(ctx context.Context, p *purchase) error { return move(ctx, kind, p.ID) })
		}
		paying := sagaStep{Name: "charge", Do: calling("charge"), Compensate: calling("refund")}
		if s.world.setup.Has("pivot") {
			paying.Pivot, paying.Compensate = true, saga.Action[purchase]{}
		}
		add("direct", reserving, paying, confirming)
	}
	oncebox.Handle(s.Service, selling.name, selling.topic, func(ctx context.Context, tx Tx, c cart) error {
		if _, err := sagas[c.Saga].Start(ctx, dedup.Key{Scope: dedup.Global, ID: c.ID}, purchase{ID: c.ID}); err != nil {
			return err
		}
		return s.run(ctx, tx, selling.name, selling.name, c.ID)
	})
}

func (s service[Tx]) awaiting(kind, name string) saga.Step[purchase] {
	instance := func(event payment) dedup.Key {
		if s.world.ledger.intent(event.ID).saga() != kind {
			return dedup.Key{}
		}
		return dedup.Key{Scope: dedup.Global, ID: event.ID}
	}
	take := func(p *purchase, event payment) error {
		p.Payments = append(p.Payments, event.Number)
		return nil
	}
	step := saga.Step[purchase]{Name: name, Timeout: paymentTimeout, Do: oncebox.Await(s.Service, name, topicPayments, instance, take)}
	if s.world.setup.Has("asks") {
		step.Ask = s.world.askBank
	}
	return step
}

// askBank reports whether the customer has made a payment that the purchase lacks.
func (w *world) askBank(_ context.Context, p *purchase) (bool, error) {
	if w.bank.isAway() {
		return false, errors.New("the bank is away")
	}
	of := w.ledger.intent(p.ID)
	for n := range of.paid {
		if number := of.paymentNumber(n + 1); !slices.Contains(p.Payments, number) {
			p.Payments = append(p.Payments, number)
			return true, nil
		}
	}
	return false, nil
}

func (s service[Tx]) openDoors() {
	endpoint := s.Endpoint(httpguard.Config{Name: s.process.program.nameOf("asking"), Scope: httpguard.Everyone, PredictableKeys: true}, func(w http.ResponseWriter, r *http.Request, tx Tx) {
		var n note
		err := json.NewDecoder(r.Body).Decode(&n)
		if err := errors.Join(err, oncebox.Publish(r.Context(), topicNotes, n), s.book(r.Context(), tx, "request", n.ID)); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusCreated)
	})
	hook := s.Webhook(webhook.Config{Name: s.process.program.nameOf("hearing"), Topic: topicNotes, Sender: webhook.Sender{
		Name:      "carrier",
		Signature: webhook.VerifierFunc(func(context.Context, *webhook.Request) error { return nil }),
		Events: webhook.ReaderFunc(func(r *webhook.Request) ([]webhook.Event, error) {
			return []webhook.Event{{ID: []string{idIn(r.Body)}, Type: "note", Payload: r.Body}}, nil
		}),
	}})
	s.process.doors["request"], s.process.doors["hook"] = endpoint, hook
}

func (s service[Tx]) openCashier() {
	move := s.world.bank.client(s.process.link.Killed())
	config := httpguard.Config{Name: s.process.program.nameOf(cashier), Scope: httpguard.Everyone, PredictableKeys: true, Recovery: s.recovery(), BusyHold: time.Second}
	s.process.doors["buy"] = s.Guard(config, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := move(r.Context(), "charge", r.Header.Get("Idempotency-Key")); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		w.WriteHeader(http.StatusCreated)
	}))
}
