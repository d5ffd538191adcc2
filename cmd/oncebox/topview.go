package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// topView is a frame of top. Rates are per second, and null until there is something to compare.
type topView struct {
	At                instant           `json:"at"`
	Claims            *rate             `json:"claims_per_second"`
	Messages          *rate             `json:"messages_per_second"`
	Consumers         []topConsumerView `json:"consumers"`
	Jobs              []topJobView      `json:"jobs"`
	Outbox            outboxView        `json:"outbox"`
	Sweeps            []sweepStateView  `json:"sweeps"`
	OldestTransaction age               `json:"oldest_transaction_seconds"`
	Connections       int               `json:"connections"`
	MaxConnections    int               `json:"max_connections"`
	Needs             []needView        `json:"needs_attention"`
	// Error is set if the last poll failed. The other fields are then from the previous one.
	Error string `json:"error,omitempty"`
}

type topConsumerView struct {
	Name       string `json:"consumer"`
	Observes   bool   `json:"observes,omitempty"`
	Claims     *rate  `json:"claims_per_second"`
	Behind     age    `json:"behind_seconds"`
	SeenAgo    age    `json:"seen_ago_seconds"`
	Processing int64  `json:"processing"`
	Stuck      int64  `json:"stuck"`
	Unresolved int64  `json:"unresolved"`
	Letters    int64  `json:"dead_letters"`
	Sagas      int64  `json:"sagas"`
	Parked     int64  `json:"sagas_parked"`
}

// waiting is how many things of the consumer need an operator.
func (c topConsumerView) waiting() int64 {
	count := c.Letters + c.Parked
	if !c.Observes {
		count += c.Stuck + c.Unresolved
	}
	if triage.Lags(time.Duration(c.Behind), time.Duration(c.SeenAgo)) {
		count++
	}
	return count
}

// needView is something that needs attention, and the command that shows more.
type needView struct {
	What string `json:"what"`
	Next string `json:"next"`
}

type rate float64

func (r *rate) String() string {
	if r == nil {
		return "-"
	}
	return fmt.Sprintf("%.1f", float64(*r))
}

// watch holds the previous samples, for computing rates.
type watch struct {
	schema    string
	last      *store.Overview
	processes map[processOf]processSeen
}

type processOf struct {
	process  [16]byte
	consumer string
	shadow   bool
}

type processSeen struct {
	at    time.Time
	units int64
	rate  *rate
}

// view builds a frame from a poll and the previous samples.
func (w *watch) view(now look) topView {
	whole, jobs := now.whole, jobs(now)
	view := topView{
		At: instant(whole.Now), Claims: w.inserted(whole, "claims", "records"), Messages: w.inserted(whole, "outbox"),
		Outbox: viewOfOutbox(now.outbox), OldestTransaction: age(whole.OldestTransaction),
		Connections: whole.Connections, MaxConnections: whole.MaxConnections,
		Consumers: []topConsumerView{}, Sweeps: []sweepStateView{}, Needs: []needView{},
		Jobs: jobs,
	}
	for _, one := range triage.Needs(whole, now.outbox, now.reports) {
		view.Needs = append(view.Needs, needView{one.String(), commandIn(w.schema, commandOf(one.Next...))})
	}
	w.last = &whole
	rates := w.reported(now)
	for _, one := range whole.Consumers {
		view.Consumers = append(view.Consumers, topConsumerView{
			Name: one.Name, Observes: one.Shadow, Claims: rates[processOf{consumer: one.Name, shadow: one.Shadow}],
			Behind: age(one.Behind), SeenAgo: since(whole.Now, one.SeenAt), Processing: one.Processing, Stuck: one.Stuck,
			Unresolved: one.Unresolved, Letters: one.Letters, Sagas: one.Sagas, Parked: one.Parked,
		})
	}
	for _, one := range whole.Sweeps {
		view.Sweeps = append(view.Sweeps, sweepStateView{one.Part, instant(one.DoneAt), since(whole.Now, one.DoneAt), one.Removed})
	}
	return view
}

// inserted returns the rows per second inserted into tables since the last poll.
func (w *watch) inserted(now store.Overview, tables ...string) *rate {
	if w.last == nil || !now.Now.After(w.last.Now) {
		return nil
	}
	count := func(of store.Overview) (rows int64) {
		for _, one := range of.Tables {
			if slices.Contains(tables, one.Name) {
				rows += one.Inserted
			}
		}
		return rows
	}
	return perSecond(count(now)-count(*w.last), now.Now.Sub(w.last.Now))
}

// reported is how many intents a second each consumer has claimed between the last two reports of its
// processes. Those that are silent don't count.
func (w *watch) reported(now look) map[processOf]*rate {
	processes, rates := make(map[processOf]processSeen), make(map[processOf]*rate)
	for _, one := range now.reports {
		if now.whole.Now.Sub(one.At) > triage.Silent || one.Settings.Path == "leased" {
			continue
		}
		of := processOf{one.Process, one.Consumer.Name, one.Consumer.Shadow}
		seen, known := w.processes[of]
		if !known || one.At.After(seen.at) {
			latest := processSeen{at: one.At, units: one.Link.Units}
			if known {
				latest.rate = perSecond(latest.units-seen.units, latest.at.Sub(seen.at))
			}
			seen = latest
		}
		processes[of] = seen
		if of.process = [16]byte{}; seen.rate != nil {
			sum := *seen.rate
			if before := rates[of]; before != nil {
				sum += *before
			}
			rates[of] = &sum
		}
	}
	w.processes = processes
	return rates
}

// perSecond returns a rate, or nil if the counter was reset.
func perSecond(count int64, in time.Duration) *rate {
	if count < 0 || in <= 0 {
		return nil
	}
	value := rate(float64(count) / in.Seconds())
	return &value
}
