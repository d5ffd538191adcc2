package shop

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// Topic has all messages.
const Topic = "orders"

const (
	// Pause is how long a failed run waits, by the store's clock. No history takes that long, so only its story brings a retry.
	Pause = 20 * time.Minute
	// Patience is how long a service may take to start, or to come to rest.
	Patience = time.Minute

	poll = 150 * time.Millisecond
)

// Kind is a type of message, by the names that producers have for it.
type Kind struct {
	// Name is that of its Go type, and Alias one that has nothing in common with that.
	Name, Alias string
}

// The kinds of messages. No consumer handles Scans, or Lookalikes, whose name contains that of Orders.
var (
	Orders     = Kind{"OrderPlaced", "order.created"}
	Refunds    = Kind{"OrderRefunded", "refund.issued"}
	Changes    = Kind{"AccountChanged", "customer.updated"}
	Scans      = Kind{"ParcelScanned", "depot.scan"}
	Lookalikes = Kind{"OrderPlacedElsewhere", "partner.order"}
)

// entry is what a handler books.
type entry struct {
	ID    string `json:"order_id" once:"key"`
	Cents int64  `json:"cents" once:"same"`
	Note  string `json:"note"`
}

// The types of the handlers. Their Go names are their names in messages, unless a trait gives them others.
type (
	// OrderPlaced is an order.
	OrderPlaced entry
	// OrderRefunded has the key of its order.
	OrderRefunded entry
	// Shipment is an order, as another team reads it.
	Shipment entry
	// Booking is an order that keeps the order of its account.
	Booking struct {
		ID      string `json:"order_id" once:"key"`
		Cents   int64  `json:"cents" once:"same"`
		Account string `json:"account" once:"order"`
	}
	// AccountChanged is stale after a later version.
	AccountChanged struct {
		ID      string `json:"order_id" once:"key"`
		Cents   int64  `json:"cents" once:"same"`
		Account string `json:"account" once:"order"`
		Seq     int64  `json:"seq" once:"version"`
	}
	// Event is an order with its CloudEvent.
	Event struct {
		ID   string `json:"id" once:"key,nofingerprint"`
		Data struct {
			ID    string `json:"order_id"`
			Cents int64  `json:"cents"`
		} `json:"data"`
	}
)

type service = oncebox.Service[pgx.Tx]

// part is a consumer that is being added to a service.
type part struct {
	script.Step
	of        Service
	to        *service
	described map[string]bool // the Go types of the service
}

func (s Service) build(to *service) error {
	described := map[string]bool{}
	for _, one := range s.Consumers {
		p := part{one, s, to, described}
		add := consumers[p.Name]
		if add == nil {
			return fmt.Errorf("the program has no consumer %q", p.Name)
		}
		to.Configure(p.configure, p.Name)
		add(p)
	}
	return nil
}

// consumers add the handlers of each.
var consumers = map[string]func(part){
	"billing": func(p part) {
		switch {
		case p.Has("whole-event"):
			handle(p, Orders, Orders.Name, func(e Event) entry { return entry{ID: e.Data.ID, Cents: e.Data.Cents} })
		case p.Has("ordered"):
			handle(p, Orders, Orders.Name, func(b Booking) entry { return entry{ID: b.ID, Cents: b.Cents} })
		default:
			handle(p, Orders, "", func(o OrderPlaced) entry { return entry(o) })
		}
		switch {
		case p.Has("refunds") && p.Has("ordered"): // a consumer is refused if only some of its types have an ordering key
			type OrderRefunded Booking
			handle(p, Refunds, "", func(r OrderRefunded) entry { return entry{ID: r.ID, Cents: r.Cents} })
		case p.Has("refunds"):
			handle(p, Refunds, "", func(r OrderRefunded) entry { return entry(r) })
		}
	},
	"shipping": func(p part) {
		name := Orders.Name
		if p.HasAny("own-name", "unnamed") {
			name = ""
		}
		handle(p, Orders, name, func(s Shipment) entry { return entry(s) })
	},
	"accounts": func(p part) {
		handle(p, Changes, "", func(c AccountChanged) entry { return entry{ID: c.ID, Cents: c.Cents} })
	},
	"payments": func(p part) {
		describe[OrderPlaced](p, Orders, "")
		oncebox.HandleLeased(p.to, p.Name, Topic, consumer.SafeToRepeat(23*time.Hour),
			func(ctx context.Context, o OrderPlaced) (bool, error) { return true, p.charge(ctx, entry(o)) },
			func(ctx context.Context, tx pgx.Tx, o OrderPlaced, _ bool) error {
				return p.book(ctx, tx, Orders, entry(o))
			})
	},
	"selling": func(p part) {
		describe[OrderPlaced](p, Orders, "")
		retry := saga.Retry{First: Pause, Longest: Pause}
		charge := saga.Leased(p.to.Performer("charging", consumer.SafeToRepeat(23*time.Hour)), func(ctx context.Context, e *entry) error { return p.charge(ctx, *e) })
		book := saga.Local(func(ctx context.Context, e *entry) error {
			tx, err := postgres.TxFrom(ctx)
			if err != nil {
				return err
			}
			return p.book(ctx, tx, Orders, *e)
		})
		checkout := oncebox.AddSaga(p.to, saga.Definition[entry]{Name: "checkout", Steps: []saga.Step[entry]{
			{Name: "charge", Do: charge, Pivot: true, Retry: retry}, {Name: "book", Do: book, Retry: retry},
		}})
		oncebox.Handle(p.to, p.Name, Topic, func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
			if o.ID == "" {
				return errNoOrder
			}
			_, err := checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.ID}, entry(o))
			return err
		})
	},
}

func (p part) configure(c *oncebox.Settings) {
	c.Defer.PollEvery, c.Defer.Concurrency = poll, 2
	c.Retention = 1000 * 24 * time.Hour // longer than any story
	c.NoDefer = p.Has("no-defer")
	if p.Has("hold") && !c.NoDefer {
		c.Defer.OnDead = consumer.HoldKey
	}
	if p.Has("lanes") {
		c.Concurrency = 2
	}
	if p.Has("batch") && p.Name != "payments" {
		c.Batch = 10
	}
	if p.Has("own-key") {
		c.Key = consumer.Metadata("intent")
	}
	if p.Has("type-of") {
		c.TypeOf = func(msg *message.Message) string { return cmp.Or(msg.Metadata["kind"], msg.Metadata["name"]) }
	}
	if p.Has("ignore-scans") {
		c.Ignore = append(c.Ignore, Scans.Name, Scans.Alias)
	}
	if p.Has("ignore-lookalikes") {
		c.Ignore = append(c.Ignore, Lookalikes.Name)
	}
	if p.Has("ignore-nameless") {
		c.Ignore = append(c.Ignore, "")
	}
	if p.Has("ignore-others") {
		c.Ignore = append(c.Ignore, "*")
	}
}

// describe gives a type the traits of its service's first consumer with it.
func describe[T any](p part, kind Kind, name string) {
	description := oncebox.Type[T]{Name: name}
	if p.Has("aliases") {
		description.Aliases = []string{kind.Alias}
	}
	if p.Has("own-name") {
		description.Aliases = append(description.Aliases, kind.Name)
	}
	if p.Has("own-decode") {
		description.Decode = func(payload []byte) (value T, err error) { err = json.Unmarshal(payload, &value); return value, err }
	}
	if of := fmt.Sprintf("%T", description); !p.described[of] {
		p.described[of] = true
		oncebox.Describe(p.to, description)
	}
}

func handle[T any](p part, kind Kind, name string, read func(T) entry) {
	describe[T](p, kind, name)
	oncebox.Handle(p.to, p.Name, Topic, func(ctx context.Context, tx pgx.Tx, value T) error { return p.book(ctx, tx, kind, read(value)) })
}

var errNoOrder = dedup.Permanent(errors.New("the handler has got no order"))

const bookUnlessTroubled = `INSERT INTO effect SELECT $1, $2, $3, $4 WHERE $5 OR NOT EXISTS (SELECT FROM trouble WHERE id = $3)`

// book fails while the story has trouble for the entry. Without deferral it does not, since the stream would wait in real time.
func (p part) book(ctx context.Context, tx pgx.Tx, kind Kind, e entry) error {
	if e.ID == "" {
		return errNoOrder
	}
	booked, err := tx.Exec(ctx, bookUnlessTroubled, p.Name, kind.Name, e.ID, e.Cents, p.Has("no-defer"))
	if err == nil && booked.RowsAffected() == 0 {
		return dedup.RetryAfter(errors.New("the ledger is closed"), Pause)
	}
	return err
}

// charge tells the provider whether the consumer can wait, for the same reason.
func (p part) charge(ctx context.Context, e entry) error {
	if e.ID == "" {
		return errNoOrder
	}
	var config provider.TransportConfig
	if p.Has("secret") {
		config.Secret = []byte(p.of.Database)
	}
	transport, err := provider.NewTransport(provider.StripeV1(), config)
	if err != nil {
		return err
	}
	form := url.Values{"for": {p.Name}, "order": {e.ID}, "amount": {fmt.Sprint(e.Cents)}, "waits": {fmt.Sprint(!p.Has("no-defer"))}}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.of.Provider+"/v1/charges", strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Authorization", "Bearer "+p.of.APIKey)
	answer, err := transport.RoundTrip(request)
	if err == nil {
		defer answer.Body.Close()
		if _, err = io.Copy(io.Discard, answer.Body); answer.StatusCode != http.StatusOK {
			err = fmt.Errorf("the provider answers %s", answer.Status)
		}
	}
	switch {
	case err == nil:
		return nil
	case p.Name == "payments" && p.Has("no-defer"): // a Pause would be that of its stream
		return dedup.Permanent(provider.Mark(ctx, err))
	}
	return dedup.RetryAfter(provider.Mark(ctx, err), Pause)
}
