package top

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// View is a frame of top. Rates are per second, and null until there is something to compare.
type View struct {
	At                cli.Instant          `json:"at"`
	Claims            *cli.Rate            `json:"claims_per_second"`
	Messages          *cli.Rate            `json:"messages_per_second"`
	Consumers         []topConsumerView    `json:"consumers"`
	Jobs              []topJobView         `json:"jobs"`
	Deferrals         []deferralsView      `json:"deferrals"`
	Outbox            cli.OutboxView       `json:"outbox"`
	Sweeps            []cli.SweepStateView `json:"sweeps"`
	OldestTransaction cli.Age              `json:"oldest_transaction_seconds"`
	Connections       int                  `json:"connections"`
	MaxConnections    int                  `json:"max_connections"`
	Needs             []needView           `json:"needs_attention"`
	// Error is set if the last poll failed. The other fields are then from the previous one.
	Error string `json:"error,omitempty"`

	lacksOutbox bool
}

type topConsumerView struct {
	Name       string    `json:"consumer"`
	Observes   bool      `json:"observes,omitempty"`
	Paused     bool      `json:"paused,omitempty"`
	Claims     *cli.Rate `json:"claims_per_second"`
	Behind     cli.Age   `json:"behind_seconds"`
	SeenAgo    cli.Age   `json:"seen_ago_seconds"`
	Processing int64     `json:"processing"`
	Stuck      int64     `json:"stuck"`
	Unresolved int64     `json:"unresolved"`
	Letters    int64     `json:"dead_letters"`
	Sagas      int64     `json:"sagas"`
	Parked     int64     `json:"sagas_parked"`
	// Unread is missing if nobody knows.
	Unread *int64 `json:"unread,omitempty"`

	// lags means that its lag needs attention, and unwatched that no process of its service asks the broker.
	lags, unwatched bool
}

// waiting is how many things of the consumer need an operator.
func (c topConsumerView) waiting() int64 {
	count := c.Letters + c.Parked
	if !c.Observes {
		count += c.Stuck + c.Unresolved
	}
	if c.Paused || c.lags {
		count++
	}
	return count
}

// needView is something that needs attention, and the command that shows more.
type needView struct {
	Rule string `json:"rule"`
	What string `json:"what"`
	Next string `json:"next"`

	whose string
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
	rate  *cli.Rate
}

// view builds a frame from a poll and the previous samples.
func (w *watch) view(now look) View {
	whole, jobs := now.Whole, jobs(now)
	view := View{
		At: cli.Instant(whole.Now), Claims: w.inserted(whole, "claims", "records"), Messages: w.inserted(whole, "outbox"),
		Outbox: cli.ViewOfOutbox(now.Outbox), OldestTransaction: cli.Age(whole.OldestTransaction),
		Connections: whole.Connections, MaxConnections: whole.MaxConnections,
		Consumers: []topConsumerView{}, Sweeps: []cli.SweepStateView{}, Needs: []needView{},
		Jobs: jobs, Deferrals: deferrals(now), lacksOutbox: len(now.Outbox.Buckets) == 0,
	}
	for _, one := range now.Needs() {
		view.Needs = append(view.Needs, needView{string(one.Kind), one.String(), cli.CommandIn(w.schema, repair.Line(repair.ForNeed(one).Look)), one.Whose})
	}
	w.last = &whole
	rates := w.reported(now)
	for _, one := range whole.Consumers {
		fact := now.Standings[one.Name]
		lag, known := now.LagOf(one.Name)
		view.Consumers = append(view.Consumers, topConsumerView{
			Unread: fact.UnreadAt(whole.Now), lags: known && lag > triage.Lagging.Rule().After, unwatched: !fact.At.IsZero() && !known && fact.UnreadAt(whole.Now) == nil,
			Name: one.Name, Observes: one.Shadow, Claims: rates[processOf{consumer: one.Name, shadow: one.Shadow}],
			Behind: cli.Age(one.Behind), SeenAgo: cli.Since(whole.Now, one.SeenAt), Processing: one.Processing, Stuck: one.Stuck,
			Unresolved: one.Unresolved, Letters: one.Letters, Sagas: one.Sagas, Parked: one.Parked, Paused: !one.Shadow && now.Pauses.Has(one.Name),
		})
	}
	for _, one := range whole.Sweeps {
		view.Sweeps = append(view.Sweeps, cli.ViewOfSweep(one, whole.Now))
	}
	return view
}

// inserted returns the rows per second inserted into tables since the last poll.
func (w *watch) inserted(now store.Overview, tables ...string) *cli.Rate {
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
func (w *watch) reported(now look) map[processOf]*cli.Rate {
	processes, rates := make(map[processOf]processSeen), make(map[processOf]*cli.Rate)
	for _, one := range now.Reports {
		if now.Whole.Now.Sub(one.At) > triage.Silent || one.Settings.Path == "leased" {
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
func perSecond(count int64, in time.Duration) *cli.Rate {
	if count < 0 || in <= 0 {
		return nil
	}
	value := cli.Rate(float64(count) / in.Seconds())
	return &value
}
