package lifecycle_test

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// The shop is a part of the program. It has two roles: selling starts a checkout for each entry, and till takes its commands.
// An entry on the witness's topic is a payment.

const (
	selling, clearing, answering = "selling", "clearing", "answering"
	till                         = "till"
	// declined is the number of the entry that the till refuses.
	declined = 2
)

type (
	Charge struct{ Number int }
	Refund struct{ Number int }
)

func (p program) shopTopic(consumer string) string { return brokers.Topic(p.Broker, consumer+"_"+p.ID) }

func addShop[Tx any](s *oncebox.Service[Tx], p program, r role, write func(context.Context, Tx, line) error) {
	s.Configure(func(c *oncebox.Settings) { c.Group = p.groupOf(c.Name) })
	note := func(ctx context.Context, tx Tx, what string, number int) error {
		return write(ctx, tx, line{Consumer: what, Number: number, Started: time.Now()})
	}
	if r.Name == till {
		oncebox.HandleCommand(s, till, p.shopTopic(till), func(ctx context.Context, tx Tx, c Charge) (int, error) {
			if c.Number == declined {
				return 0, dedup.Permanent(errors.New("the card is declined"))
			}
			return c.Number, note(ctx, tx, "charged", c.Number)
		}, func(ctx context.Context, tx Tx, _ Refund, charged int) error {
			return note(ctx, tx, "refunded", charged)
		})
		return
	}
	key := func(e Entry) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: strconv.Itoa(e.Number)} }
	end := func(what string) saga.Action[Entry] {
		return oncebox.Step(s, func(ctx context.Context, tx Tx, e *Entry) error { return note(ctx, tx, what, e.Number) })
	}
	checkout := oncebox.AddSaga(s, saga.Definition[Entry]{Name: "checkout", RolledBack: end("rejected"), Steps: []saga.Step[Entry]{{
		Name: "charge", Timeout: r.Timeouts.Charge,
		Do:         oncebox.Send(s, p.shopTopic(till), func(e *Entry) Charge { return Charge{e.Number} }),
		Compensate: oncebox.Send(s, p.shopTopic(till), func(e *Entry) Refund { return Refund{e.Number} }),
	}, {
		Name: "paid", Timeout: r.Timeouts.Paid, Do: oncebox.Await[Entry](s, clearing, p.topicOf(witness), key, nil),
	}, {
		Name: "confirm", Do: end("confirmed"),
	}}})
	s.SagaAnswers(answering, p.shopTopic(answering))
	oncebox.Handle(s, selling, p.topic(), func(ctx context.Context, _ Tx, e Entry) error {
		_, err := checkout.Start(ctx, key(e), e)
		return err
	})
}
