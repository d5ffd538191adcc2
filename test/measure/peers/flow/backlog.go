package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// backlog is the topic of a kind, and what its turns gave.
type backlog struct {
	kind  kind
	plan  plan
	topic string
	// atOnce is how many calls are under way together.
	atOnce int
	turns  []figures
}

// figures are what a turn gives.
type figures struct {
	rate             float64       // messages a second
	client, database time.Duration // CPU time for each message
	trips            float64       // to Postgres, for each message; 0 for the peer
}

// measureWaiting is workload A, with the kinds that the chosen ratios need.
func (b *bench) measureWaiting(ctx context.Context, out io.Writer) (err error) {
	chosen := slices.DeleteFunc(slices.Clone(ratios), func(r ratio) bool { return !slices.Contains(b.only, r.name) })
	var all []*backlog
	byKey := make(map[string]*backlog)
	for _, k := range kinds {
		if slices.ContainsFunc(chosen, func(r ratio) bool { return r.kind == k.key || r.over == k.key }) {
			if byKey[k.key], err = b.newBacklog(ctx, k, b.calls); err != nil {
				return err
			}
			all = append(all, byKey[k.key])
		}
	}
	if len(all) == 0 {
		return nil
	}
	if theirs := byKey["peer"]; theirs != nil {
		if b.peer, err = openPeer(ctx, b.Bed); err != nil {
			return fmt.Errorf("start the %s: %w", peerName, err)
		}
		defer func() { err = errors.Join(err, b.peer.close()) }()
		if err := b.warmPeer(ctx, theirs.kind); err != nil {
			return fmt.Errorf("warm up the %s: %w", peerName, err)
		}
	}
	if err := b.takeTurns(ctx, all); err != nil {
		return err
	}
	return b.reportWaiting(out, all, chosen, byKey)
}

// newBacklog fills a topic with so many messages for each call that a kind has under way.
func (b *bench) newBacklog(ctx context.Context, k kind, calls int) (l *backlog, err error) {
	partitions := b.partitions
	if k.single {
		partitions = 1
	}
	atOnce := cmp.Or(k.lanes, partitions)
	l = &backlog{kind: k, atOnce: atOnce, plan: newPlan(atOnce*calls, partitions)}
	l.topic, err = b.filledTopic(ctx, l.plan)
	return l, err
}

func (b *bench) filledTopic(ctx context.Context, p plan) (string, error) {
	topic, err := b.NewTopic(ctx, p.partitions)
	if err != nil {
		return "", err
	}
	return topic, b.Fill(ctx, p.messages, func(n int) *kgo.Record { return p.record(topic, n) })
}

// warmPeer has Java compile what is hot, by a turn of eight times the length with short calls. By default that is above
// 30,000 messages; HotSpot's last tier takes a method after 15,000 calls at the latest.
func (b *bench) warmPeer(ctx context.Context, k kind) error {
	fmt.Fprintln(os.Stderr, "warming up Java …")
	l, err := b.newBacklog(ctx, k, 8*b.calls)
	if err != nil {
		return err
	}
	defer func(call time.Duration) { b.call = call }(b.call)
	b.call = time.Millisecond
	return b.takeTurn(ctx, l, "")
}

func (b *bench) takeTurns(ctx context.Context, all []*backlog) error {
	for round := range b.rounds {
		for i := range all { // who is first changes
			l := all[(i+round)%len(all)]
			fmt.Fprintf(os.Stderr, "round %d of %d: %s …\n", round+1, b.rounds, l.kind.key)
			profile := ""
			if b.profile != "" {
				profile = fmt.Sprintf("%s.%s.%d", b.profile, l.kind.key, round+1)
			}
			if err := b.takeTurn(ctx, l, profile); err != nil {
				return fmt.Errorf("%s: %w", l.kind.key, err)
			}
		}
	}
	return nil
}

// takeTurn measures a kind with new tables and a new group. A profile is written to a file, if that has a name.
func (b *bench) takeTurn(ctx context.Context, l *backlog, profile string) (err error) {
	t, err := b.newTurn(ctx, l.plan, wiring{lanes: l.kind.lanes}, l.kind.key == "peer")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.close(ctx)) }()
	t.topic = l.topic
	endProfile, err := bed.StartProfile(profile)
	if err != nil {
		return err
	}
	one, err := t.workOff(ctx, l)
	if err := errors.Join(err, endProfile()); err != nil {
		return err
	}
	if one.rate, err = t.rate(ctx, l.atOnce); err != nil {
		return err
	}
	l.turns = append(l.turns, one)
	_, err = b.enter(ctx, t, l.kind.key)
	return err
}

// workOff returns what a message costs from the first tenth of them on.
func (t *turn) workOff(ctx context.Context, l *backlog) (one figures, err error) {
	stop, err := l.kind.start(ctx, t)
	if err != nil {
		return one, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	var moments [2]bed.Moment
	var ended [2]int
	for i, goal := range []int{t.plan.messages / 10, t.plan.messages} {
		if ended[i], err = t.reach(ctx, goal); err != nil || ended[i] < goal {
			return one, err
		}
		if moments[i] = t.Now(); l.kind.key == "peer" {
			moments[i].Client = bed.ProcessCPU(t.peer.process.Process.Pid)
		}
	}
	count := max(1, ended[1]-ended[0])
	return figures{
		client:   (moments[1].Client - moments[0].Client) / time.Duration(count),
		database: (moments[1].Database - moments[0].Database) / time.Duration(count),
		trips:    float64(moments[1].Trips-moments[0].Trips) / float64(count),
	}, t.drain(ctx)
}

// rate goes by the times of the rows, without about the first tenth and the last: there the group is joined, and lanes
// run empty. Calls that begin together end together, so it takes whole waves of them, from the middle of one.
func (t *turn) rate(ctx context.Context, atOnce int) (float64, error) {
	margin := max(1, t.plan.messages/atOnce/10) * atOnce
	first, count := margin-(atOnce+1)/2, t.plan.messages-2*margin
	var seconds float64
	err := t.Admin.QueryRow(ctx, `
SELECT coalesce(extract(epoch FROM max(written_at) - min(written_at)), 0)
FROM (SELECT written_at FROM `+t.schema+`.effect ORDER BY written_at OFFSET $1 LIMIT $2) middle`, first, count+1).Scan(&seconds)
	if err == nil && seconds == 0 {
		err = errors.New("too few messages were handled to give a rate")
	}
	return float64(count) / seconds, err
}

func (b *bench) reportWaiting(out io.Writer, all []*backlog, chosen []ratio, byKey map[string]*backlog) error {
	fmt.Fprintf(out, "\nA backlog; each message is a call of %v and a row. Medians of %d turns; CPU time is that of a message.\n", b.call, b.rounds)
	table := newTable(out, "\tpartitions\tat once\tmessages\ta second\tslowest\tfastest\tlimit\tround trips\tCPU here\tin Postgres")
	for _, l := range all {
		rates := make([]float64, len(l.turns))
		for i, one := range l.turns {
			rates[i] = one.rate
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%.1f\t%.1f\t%.1f\t%.0f\t%.2f\t%v\t%v\t\n", l.kind.name, l.plan.partitions, l.atOnce, l.plan.messages,
			bed.Median(rates, itself), slices.Min(rates), slices.Max(rates), float64(l.atOnce)/b.call.Seconds(),
			bed.Median(l.turns, func(one figures) float64 { return one.trips }),
			bed.Median(l.turns, func(one figures) time.Duration { return one.client }).Round(time.Microsecond),
			bed.Median(l.turns, func(one figures) time.Duration { return one.database }).Round(time.Microsecond))
	}
	for _, r := range chosen {
		within := make([]float64, b.rounds)
		for round := range within {
			within[round] = byKey[r.kind].turns[round].rate / byKey[r.over].turns[round].rate
		}
		b.note(r.name, "%.2f", bed.Median(within, itself))
	}
	return table.Flush()
}

func itself(figure float64) float64 { return figure }
