package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// timeout is how long the hasty saga waits at each step. The patient one outlasts every outage.
const timeout = 4 * time.Second

// order is the data of an instance, and the content of each message. It carries its fate.
type order struct {
	ID      string `once:"key,nofingerprint"`
	Patient bool
	Payment string
	// Refused names the step that fails permanently, if any.
	Refused string
	// Down is how long each handler fails, by its name, from when its command was Sent.
	Down map[string]time.Duration
	Sent time.Time
	// Confirmations are the delays of the events that confirm its payment.
	Confirmations []time.Duration
}

// The messages.
type (
	reserve order
	release order
	charge  order
	refund  order
	paid    order
	ship    order
)

func (o order) key() dedup.Key { return dedup.Key{Scope: dedup.Global, ID: o.ID} }

// sent returns the order as a command that leaves now.
func (o order) sent() order {
	o.Sent = time.Now()
	return o
}

func (o order) refundID() string { return "refund of " + o.ID }

// draw returns an order, and what the provider does to its charge and to its refund.
func draw(seed uint64, number int) (o order, charging, refunding []fakeprovider.Fault) {
	random := rand.New(rand.NewPCG(seed, uint64(number)))
	happens := func(share float64) bool { return random.Float64() < share }
	within := func(most time.Duration) time.Duration { return time.Duration(random.Int64N(int64(most))) }
	o = order{ID: fmt.Sprint("order-", number), Patient: happens(0.4), Down: make(map[string]time.Duration), Confirmations: []time.Duration{0}}
	for _, handler := range []string{"reserve", "release", "charge", "book", "refund", "ship"} {
		if happens(0.1) {
			o.Down[handler] = within(3 * timeout)
		}
	}
	for _, step := range []string{"reserve", "confirm"} {
		if happens(0.08) {
			o.Refused = step
		}
	}
	if number%20 == 0 { // however slow the machine is, its release comes first
		o.Patient, o.Refused, o.Down["reserve"] = false, "", time.Hour
	}
	switch {
	case happens(0.05) && !o.Patient:
		o.Confirmations = nil
	case happens(0.2):
		o.Confirmations = []time.Duration{within(2 * timeout), within(2 * timeout)}
	}
	passing := []fakeprovider.Fault{fakeprovider.LoseRequest, fakeprovider.LoseAnswer, fakeprovider.HangUp, fakeprovider.BadGateway, fakeprovider.Transient}
	for _, faults := range []*[]fakeprovider.Fault{&charging, &refunding} {
		for happens(0.2) {
			*faults = append(*faults, passing[random.IntN(len(passing))])
		}
	}
	if happens(0.08) {
		charging = []fakeprovider.Fault{fakeprovider.Decline}
	}
	return o, charging, refunding
}
