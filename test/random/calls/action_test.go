package calls_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// action is a handler, a step or a compensation. It makes its calls in order, and stops at the first error.
type action struct{ calls []call }

// call must take effect at most once.
type call struct {
	name  string
	money bool // it states an amount
}

func (h *history) drawAction(name string) *action {
	drawn := new(action)
	for i := range pick(h, 1, 2, 2, 3) {
		drawn.calls = append(drawn.calls, call{name: fmt.Sprint(name, "-", i+1), money: !h.oneIn(3)})
	}
	h.tell("%s makes the calls %+v", name, drawn.calls)
	return drawn
}

var providerFaults = []fakeprovider.Fault{
	fakeprovider.Decline, fakeprovider.Decline, fakeprovider.Decline, fakeprovider.Refuse,
	fakeprovider.LoseRequest, fakeprovider.LoseRequest, fakeprovider.Throttle, fakeprovider.Transient, fakeprovider.Break,
	fakeprovider.LoseAnswer, fakeprovider.LoseAnswer, fakeprovider.BadGateway, fakeprovider.ChargeAndBreak,
}

// run is one run of an action.
func (h *history) run(ctx context.Context, of *action) error {
	for i, one := range of.calls {
		if err := h.mishap(i == 0); err != nil {
			return err
		}
		if h.unlucky(5 - i) {
			fault := pick(h, providerFaults...)
			h.tell("  the provider's next fault for %s: %s", one.name, fault)
			h.fake.Plan(one.name, fault)
		}
		err := h.post(ctx, one)
		h.tell("  call %s: %v; it has %d effects", one.name, err, h.effects()[one.name])
		if err != nil {
			return err
		}
	}
	if err := h.mishap(false); err != nil {
		return err
	}
	return consumer.Settle(ctx, func(context.Context) error {
		if h.unlucky(12) {
			h.tell("  the settlement fails")
			return pick(h, errOwn, dedup.Permanent(errOwn))
		}
		return nil
	})
}

var errOwn = errors.New("an error of its own")

// mishap is what may happen to a run between its calls. untouched says that it has made none.
func (h *history) mishap(untouched bool) error {
	if !h.unlucky(10) {
		return nil
	}
	mishaps := map[string]error{
		"fails": errOwn, "fails permanently": dedup.Permanent(errOwn), "asks for a delay": dedup.RetryAfter(errOwn, time.Second),
		"can't run now": dedup.NotNow(errOwn), "is cancelled": context.Canceled, "fails without effect": dedup.NoEffect(errOwn),
	}
	what := pick(h, "fails", "fails permanently", "asks for a delay", "can't run now", "is cancelled", "panics", "is slow", "freezes")
	if untouched && h.oneIn(2) {
		what = "fails without effect"
	}
	h.tell("  the run %s", what)
	switch what {
	case "panics":
		panic(errOwn)
	case "freezes":
		h.advance(leaseOver)
		h.meanwhile()
	case "is slow":
		h.meanwhile()
	}
	return mishaps[what]
}
