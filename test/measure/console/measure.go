package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"regexp"
	"slices"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// bench is a store that counts its looks, and what measures a console on it. err is the first that there was.
type bench struct {
	*postgres.Store
	settings
	trips  roundtrips.Counter
	looks  atomic.Int64
	table  *tabwriter.Writer
	server *httptest.Server
	err    error
}

func (b *bench) Overview(ctx context.Context) (store.Overview, error) {
	b.looks.Add(1)
	return b.Store.Overview(ctx)
}

// renew serves a console that has nothing cached.
func (b *bench) renew() {
	if b.server != nil {
		b.server.Close()
	}
	pages, err := console.New(b, console.Config{Timeout: time.Minute})
	b.server, b.err = httptest.NewServer(pages), cmp.Or(b.err, err)
}

// get returns an answer with its headers.
func (b *bench) get(ctx context.Context, address string) (whole []byte) {
	if b.err = cmp.Or(b.err, ctx.Err()); b.err != nil {
		return nil
	}
	answer, err := b.server.Client().Get(b.server.URL + "/" + address)
	if b.err = err; err != nil {
		return nil
	}
	defer answer.Body.Close()
	if whole, b.err = httputil.DumpResponse(answer, true); answer.StatusCode != http.StatusOK {
		b.err = fmt.Errorf("%s: %s", address, answer.Status)
	}
	return whole
}

// row measures do after one run that prepares its statements. before is not measured.
func (b *bench) row(name, goal string, before, do func()) {
	var times []time.Duration
	var trips []int64
	do()
	for range b.rounds {
		before()
		began, made := time.Now(), b.trips.Count()
		do()
		times, trips = append(times, time.Since(began)), append(trips, b.trips.Count()-made)
	}
	slices.Sort(times)
	slices.Sort(trips)
	fmt.Fprintf(b.table, "%s\t%.1f ms\t%.1f ms\t%d\t%s\n", name, times[b.rounds/2].Seconds()*1000, slices.Max(times).Seconds()*1000, trips[b.rounds/2], goal)
}

func (b *bench) measure(ctx context.Context) error {
	b.renew()
	defer func() { b.server.Close() }()
	page := func(address string) func() { return func() { b.get(ctx, address) } }
	fmt.Fprintln(b.table, "\tmedian\tslowest\ttrips\tgoal")
	b.row("first view, uncached", "100 ms", b.renew, page(""))
	deep := "before=" + time.Now().Add(-time.Duration(b.letters)*90*time.Millisecond).UTC().Format(time.RFC3339)
	for _, one := range [][2]string{
		{"newest", ""}, {"of a consumer", "consumer=consumer-7"}, {"of a class", "class=exhausted"}, {"of a topic", "topic=returns"},
		{"of a class that none has", "class=expired"}, {"of a topic that none has", "topic=refunds"},
		{"of a class and a topic that never meet", "class=permanent&topic=returns"},
		{"90% deep", deep}, {"90% deep, all filters", deep + "&consumer=consumer-7&class=exhausted&topic=returns"},
	} {
		b.row("50 letters, "+one[0], "50 ms", func() {}, page("list?"+one[1]))
	}
	b.row("50 letters, with the header's counts uncached", "as a first view", b.renew, page("list"))
	b.row("causes, cold", "", b.renew, page("letters"))
	b.row("causes, cached", "50 ms", page("letters"), page("letters"))
	letters, err := b.ListLetters(ctx, store.LetterQuery{}, 50)
	b.row("forecast of 50", "20 ms, 1 trip", func() {}, func() {
		_, failed := b.Forecast(ctx, letters)
		err = cmp.Or(err, failed)
	})

	first := b.get(ctx, "")
	size, loaded := len(first), regexp.MustCompile(`(?:src|stylesheet" href)="([^"]*)"`).FindAllSubmatch(first, -1)
	for _, one := range loaded {
		size += len(b.get(ctx, string(one[1])))
	}
	fmt.Fprintf(b.table, "\nfirst view: %d bytes in %d requests, with headers, uncompressed (goal: 30 KB in 3)\n", size, 1+len(loaded))

	b.looks.Store(0)
	asked := 0
	for end, tabs := time.Now().Add(b.watch), time.Tick(2*time.Second/20); time.Now().Before(end) && b.err == nil; <-tabs {
		b.get(ctx, "pulse")
		asked++
	}
	fmt.Fprintf(b.table, "20 tabs for %v: %d requests, %d looks (goal: one in 2 s)\n", b.watch, asked, b.looks.Load())
	if err = cmp.Or(err, b.err); err != nil {
		return err
	}
	return b.table.Flush()
}
