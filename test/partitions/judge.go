//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// count compares rows or events with the orders that the broker has confirmed.
func (r *rig) count(stage string, all []seen) (lost, doubled, reordered int) {
	times, last := make([]int, len(r.intents)), map[int]int{}
	note := func(n *int, what string, id int) {
		if *n++; *n <= 3 {
			fmt.Printf("%s %s: %+v, confirmed at %.1f s\n", stage, what, r.intents[id].OrderPlaced, r.intents[id].confirmed.Sub(r.began).Seconds())
		}
	}
	for _, one := range all {
		account := r.intents[one.id].Account
		if times[one.id]++; times[one.id] > 1 {
			note(&doubled, "doubled", one.id)
		} else if one.id < last[account] {
			note(&reordered, "reordered", one.id)
		}
		last[account] = max(last[account], one.id)
	}
	for id, one := range r.intents {
		if times[id] == 0 && !one.confirmed.IsZero() {
			note(&lost, "lost", id)
		}
	}
	return lost, doubled, reordered
}

// gap is a time in which an account had work from the stage before, and finished none.
type gap struct {
	from, to time.Time
	account  int
}

func (r *rig) gapsOf(ready, done map[int]time.Time) (gaps []gap) {
	var last [accounts]time.Time
	for _, one := range r.intents {
		from, isReady := ready[one.ID]
		to, isDone := done[one.ID]
		if last[one.Account].After(from) {
			from = last[one.Account]
		}
		if isReady && isDone && to.After(from) {
			gaps, last[one.Account] = append(gaps, gap{from, to, one.Account}), to
		}
	}
	return gaps
}

// worstOf returns the longest gap that ended within a span, and how many accounts stood for over half of that. It leaves out the
// spared accounts that have stood longest.
func worstOf(gaps []gap, from, to time.Time, spared int) (worst time.Duration, stood int) {
	var of [accounts]time.Duration
	for _, one := range gaps {
		if one.to.After(from) && one.to.Before(to) {
			of[one.account] = max(of[one.account], one.to.Sub(one.from))
		}
	}
	slices.Sort(of[:])
	clear(of[accounts-spared:])
	worst = slices.Max(of[:])
	return worst, len(slices.DeleteFunc(of[:], func(one time.Duration) bool { return one <= worst/2 }))
}

func firstTimes(all []seen) map[int]time.Time {
	times := map[int]time.Time{}
	for _, one := range slices.Backward(all) {
		times[one.id] = one.at
	}
	return times
}

func (r *rig) judge(scene string, limit time.Duration) bool {
	var invoices []seen
	by := map[int]string{}
	rows, err := r.pool.Query(context.Background(), `SELECT id, at, process FROM invoice ORDER BY n`)
	must(err)
	for rows.Next() {
		var one seen
		var process string
		must(rows.Scan(&one.id, &one.at, &process))
		invoices, by[one.id] = append(invoices, one), process
	}
	must(rows.Err())
	tried, confirmed, billed, published := map[int]time.Time{}, map[int]time.Time{}, firstTimes(invoices), firstTimes(r.events)
	var table strings.Builder
	since := func(at time.Time) float64 { return max(at.Sub(r.began).Seconds(), -1) }
	for _, one := range r.intents {
		if !one.confirmed.IsZero() {
			tried[one.ID], confirmed[one.ID] = one.tried, one.confirmed
			fmt.Fprintf(&table, "%d\t%d\t%.2f\t%.2f\t%.2f\t%s\n", one.ID, one.Account, since(one.confirmed), since(billed[one.ID]), since(published[one.ID]), by[one.ID])
		}
	}
	must(os.WriteFile(need("RIG_OUT")+"/orders.tsv", []byte(table.String()), 0o644)) // ID, account; confirmed, billed, published; by whom
	sending, consuming, relaying := r.gapsOf(tried, confirmed), r.gapsOf(confirmed, billed), r.gapsOf(billed, published)

	fmt.Printf("The longest wait in seconds (and how many of %d accounts waited for over half of that):\n", accounts-1)
	fmt.Println("   at  lasted  fault             victim     plain producer   order to row   row to event")
	for _, f := range r.faults {
		fmt.Printf("%5.0f  %6.0f  %-16s  %-10s", since(f.at), f.over.Sub(f.at).Seconds(), f.name, f.victim)
		var waits []time.Duration
		for i, gaps := range [][]gap{sending, consuming, relaying} {
			worst, stood := worstOf(gaps, f.at, f.well, []int{0, f.trapped, 0}[i])
			waits = append(waits, worst)
			fmt.Printf("  %7.1f (%3d)", worst.Seconds(), stood)
		}
		if held, _ := worstOf(consuming, f.at, f.well, 0); f.trapped > 0 {
			fmt.Printf("   and %.1f for %d in open transactions", held.Seconds(), f.trapped)
		}
		if fmt.Println(); limit > 0 && max(waits[1], waits[2])-waits[0] > limit && !strings.HasPrefix(f.name, "full") {
			r.wrong = append(r.wrong, fmt.Sprintf("in %s, work stood for over %v", f.name, limit))
		}
	}
	lost, doubled, reordered := r.count("row", invoices)
	l, d, o := r.count("event", r.events)
	if r.broker == "rabbitmq" { // it promises events only at least once
		fmt.Println("repeated events:", d)
		d = 0
	}
	lost, doubled, reordered = lost+l, doubled+d, reordered+o
	letters, _ := r.command("dead", "list").CombinedOutput()
	fmt.Println("dead letters:", oneLine(string(letters), 600))
	for _, machine := range machines {
		log, _ := os.ReadFile(need("RIG_OUT") + "/" + machine + ".log")
		fmt.Printf("log of %s: %d WARN, %d ERROR\n", machine, strings.Count(string(log), " WARN "), strings.Count(string(log), " ERROR "))
	}
	worst, _ := worstOf(slices.Concat(consuming, relaying), r.began, time.Now(), 0)
	passed := lost+doubled+reordered+len(r.wrong) == 0 && len(invoices) > 0
	fmt.Printf("--- %s: Cluster/%s %q\n", map[bool]string{true: "PASS", false: "FAIL"}[passed], scene, r.wrong)
	fmt.Printf("CLUSTER scene=%s intents=%d lost=%d doubled=%d reordered=%d worst_gap_s=%.1f\n", scene, len(confirmed), lost, doubled, reordered, worst.Seconds())
	return passed
}
