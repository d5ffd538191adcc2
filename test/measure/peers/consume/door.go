package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// contest is kinds that run side by side. Each is compared with the first.
type contest struct {
	title string
	// far puts a network before Postgres, and leaves a quarter of the workers, so that the cores are not full.
	far bool
	// connections defaults to two more than the workers.
	connections int
	kinds       []kind
}

var contests = []contest{
	{title: "Messages, with Postgres on loopback", kinds: []kind{
		{key: "decoding", name: "plain handler that decodes the JSON", share: 1, add: addDecoding},
		{key: "bare", name: "middleware with a key from a header", share: 1, add: addClaimed(1, decodeAndInsert)},
		{key: "typed", name: "Handle", share: 1, add: addTyped(1, handleEach)},
		{key: "typedbatch", name: "Handle, Batch: 100", share: 4, add: addTyped(100, handleEach)},
		{key: "typedcopy", name: "HandleAll with COPY, Batch: 1000", share: 12, add: addTyped(1000, handleAll)},
	}},
	{title: "Messages, across a network", far: true, kinds: []kind{
		{key: "decodingfar", name: "plain handler that decodes the JSON", share: 1, add: addDecoding},
		{key: "typedfar", name: "Handle", share: 1, add: addTyped(1, handleEach)},
		{key: "typedbatchfar", name: "Handle, Batch: 100", share: 2, add: addTyped(100, handleEach)},
	}},
	{title: "Messages that also update one of 1,000 accounts, on loopback", kinds: []kind{
		{key: "accounts", name: "Handle", share: 1, add: addTyped(1, bookEach)},
		{key: "contended", name: "Handle, Batch: 100", share: 1, add: addTyped(100, bookEach)},
	}},
	{title: "The README's handler with its event, through to Kafka", connections: 16, kinds: []kind{
		{key: "publishing", name: "plain handler that publishes after its COMMIT", share: 1, add: addPublishing},
		{key: "event", name: "Handle and Publish", share: 1, add: addEventOnKafka(relaying{})},
		{key: "eventkept", name: "the same without its relay", share: 1, add: addEventOnKafka(relaying{never: true})},
		{key: "eventbatch", name: "Handle and Publish, Batch: 100", share: 2, add: addEventOnKafka(relaying{batch: 100})},
	}},
	{title: "The README's handler with its event, and Postgres as the broker", connections: 16, kinds: []kind{
		{key: "river", name: "River, with 500 workers", share: 1, add: addRiver},
		{key: "readme", name: "Handle and Publish", share: 1, add: addEventOnPostgres(relaying{})},
		{key: "readmekept", name: "the same without its relay", share: 1, add: addEventOnPostgres(relaying{never: true})},
		{key: "readmebatch", name: "Handle and Publish, Batch: 100", share: 4, add: addEventOnPostgres(relaying{batch: 100})},
		{key: "readmelanes", name: "Handle and Publish, Concurrency: 12", share: 2, add: addEventOnPostgres(relaying{lanes: 12})},
		{key: "readmelaneskept", name: "the same without its relay", share: 2, add: addEventOnPostgres(relaying{lanes: 12, never: true})},
	}},
	{title: "Requests, with Postgres on loopback", kinds: []kind{
		{key: "unguarded", name: "a transaction without a guard", share: 1, add: addClients(inTransaction(place))},
		{key: "byhand", name: "claim and answer inserted by hand", share: 1, add: addClients(inTransaction(placeAndClaim))},
		{key: "endpoint", name: "Endpoint", share: 1, add: addClients(transactional(0))},
		{key: "unlimited", name: "Endpoint, NewKeys: -1", share: 1, add: addClients(transactional(-1))},
		{key: "leased", name: "Guard, with the row in Settle", share: 1, add: addClients(leased)},
	}},
	{title: "Requests, across a network", far: true, kinds: []kind{
		{key: "unguardedfar", name: "a transaction without a guard", share: 1, add: addClients(inTransaction(place))},
		{key: "endpointfar", name: "Endpoint", share: 1, add: addClients(transactional(0))},
	}},
}

// headlines are the kinds of the last line, in its order.
var headlines = []string{"typed", "typedfar", "typedbatch", "contended", "typedcopy", "event", "readme", "readmelanes", "endpoint", "endpointfar"}

func doorKinds() (all []kind) {
	for _, c := range contests {
		all = append(all, c.kinds...)
	}
	return all
}

// contestsOf returns the contests with only the chosen kinds, and those that they are compared with.
func contestsOf(chosen []kind) (some []contest) {
	isChosen := func(k kind) bool { return slices.Contains(names(chosen), k.key) }
	for _, c := range contests {
		if slices.ContainsFunc(c.kinds, isChosen) {
			c.kinds = slices.DeleteFunc(slices.Clone(c.kinds), func(k kind) bool { return !isChosen(k) && k.key != c.kinds[0].key })
			some = append(some, c)
		}
	}
	return some
}

// door runs the contests, and prints a table for each and the line that programs read.
func (b *bench) door(ctx context.Context, out io.Writer, chosen []contest, messages, rounds int, profile string) error {
	before, err := b.deadlocks(ctx)
	if err != nil {
		return err
	}
	results, trips := make([][]*result, len(chosen)), make([][]time.Duration, len(chosen))
	for i, c := range chosen {
		results[i] = lineUp(c.kinds, c.stretch(messages)*stretches, wiring{})
	}
	for round := range rounds {
		for i, c := range chosen {
			fmt.Fprintf(os.Stderr, "round %d of %d: %s …\n", round+1, rounds, c.title)
			trip, err := b.rotate(ctx, c, results[i], profile)
			if err != nil {
				return fmt.Errorf("%s: %w", c.title, err)
			}
			trips[i] = append(trips[i], trip)
		}
	}
	if err := b.describe(ctx, out, rounds); err != nil {
		return err
	}
	for i, c := range chosen {
		trip := bed.Median(trips[i], func(trip time.Duration) time.Duration { return trip })
		fmt.Fprintf(out, "%s: %d at once, and an idle round trip of %.2f ms\n", c.title, c.workers(b.partitions), trip.Seconds()*1000)
		if err := report(out, results[i]); err != nil {
			return err
		}
		fmt.Fprintln(out)
	}
	if slices.ContainsFunc(chosen, func(c contest) bool { return slices.Contains(names(c.kinds), "event") }) {
		if err := b.steady(ctx, out, messages/2); err != nil {
			return fmt.Errorf("steady stream: %w", err)
		}
	}
	after, err := b.deadlocks(ctx)
	if err != nil {
		return err
	}
	return summarizeDoor(out, results, after-before)
}

func (b *bench) deadlocks(ctx context.Context) (count int, err error) {
	err = b.Admin.QueryRow(ctx, `SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()`).Scan(&count)
	return count, err
}

func summarizeDoor(out io.Writer, results [][]*result, deadlocks int) error {
	ratios, lost, doubled := make(map[string]float64), 0, 0
	for _, rivals := range results {
		for _, r := range rivals {
			lostHere, doubledHere := r.books()
			ratios[r.kind.key], lost, doubled = r.over(rivals[0]), lost+lostHere, doubled+doubledHere
		}
	}
	line := "DOOR"
	for _, key := range headlines {
		if ratio, measured := ratios[key]; measured {
			line += fmt.Sprintf(" %s=%.2f", key, ratio)
		}
	}
	_, err := fmt.Fprintf(out, "%s deadlocks=%d lost=%d doubled=%d\n", line, deadlocks, lost, doubled)
	return err
}
