package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// faulting is what happens to a program besides its messages.
type faulting struct {
	proxied bool
	// strikes are called by the handler, in its first run for a message with the mark.
	strikes []func(s *service)
	// warmUp is how many messages without marks come first.
	warmUp int
	// afterwards are called in turn, each when all messages are acked.
	afterwards []func(ctx context.Context, s *service) error
	// redrives means that the bug is mended, and the dead letters are sent again.
	redrives bool
	// forgets means that claims are swept, so that replayed messages become dead letters.
	forgets bool
}

var faults = []*option{
	cut("cut-connections", 5, func(proxy *pgproxy.Proxy) { proxy.GoAway(); proxy.ComeBack() }),
	cut("lost-commit", 5, func(proxy *pgproxy.Proxy) { proxy.CutNext(pgproxy.Request) }),
	cut("lost-answer", 7, func(proxy *pgproxy.Proxy) { proxy.CutNext(pgproxy.Reply) }),
	fault("restart", 6, func(w *wiring) { w.strikes = append(w.strikes, func(s *service) { s.stop() }) }),
	// More than the hundred transactions after which a store may trust what it has seen.
	{part: part{name: "long-run"}, percent: 1, wire: func(w *wiring) { w.warmUp = 220 }},
	fault("many-new", 5, func(w *wiring) { w.strikes = append(w.strikes, claimMany) }),
	fault("redrive", 8, func(w *wiring) { w.redrives, w.afterwards = true, append(w.afterwards, redrive) }).with(needsLetters),
	fault("sweep", 2, func(w *wiring) { w.forgets, w.afterwards = true, append(w.afterwards, sweep, replay) }).with(needsLetters),
	fault("replay", 6, func(w *wiring) { w.afterwards = append(w.afterwards, replay) }),
}

func fault(name string, percent int, wire func(w *wiring)) *option {
	return &option{part: part{name: name, has: disturbs, excludes: acksEarly}, percent: percent, wire: wire}
}

func (o *option) with(more trait) *option {
	o.has |= more
	return o
}

func cut(name string, percent int, how func(proxy *pgproxy.Proxy)) *option {
	return fault(name, percent, func(w *wiring) {
		w.proxied, w.strikes = true, append(w.strikes, func(s *service) { how(s.proxy) })
	})
}

// claimMany shows the store so many new claims that it expects no duplicate from then on. It commits none.
func claimMany(s *service) {
	ctx, billing := context.Background(), store.Consumer{Name: "billing", Retention: cmp.Or(s.wiring.consumer.Retention, consumer.DefaultRetention)}
	claims := make([]store.Claim, 2000)
	for i := range claims {
		claims[i].Consumer = billing
		_, _ = rand.Read(claims[i].ID[:]) // it never fails
	}
	batches, can := s.store.(store.Batches)
	if !can || s.connections < 4 || s.pooler { // handlers may have all connections
		return
	}
	for some := range slices.Chunk(claims, 250) {
		if batch, _, err := batches.BeginBatch(ctx, some); err == nil {
			_ = batch.Rollback(ctx)
		}
	}
}

// replay publishes all messages again, with the times that they had.
func replay(ctx context.Context, s *service) error {
	return s.bed.exec(ctx, `
INSERT INTO watermill_orders (uuid, created_at, payload, metadata, transaction_id)
SELECT uuid, created_at, payload, metadata, transaction_id FROM watermill_orders ORDER BY "offset" LIMIT $1`, len(s.orders))
}

// sweep makes all that has happened a quarter of a year old, and runs a sweeper.
func sweep(ctx context.Context, s *service) error {
	err := s.bed.exec(ctx, `
UPDATE watermill_orders SET created_at = created_at - interval '90 days';
UPDATE oncebox.inbox SET at = at - interval '90 days';
UPDATE oncebox.consumer SET since = now() - interval '91 days'`)
	if err != nil {
		return err
	}
	sweeper, err := consumer.NewSweeper(s.bed.operator, consumer.SweeperConfig{Pause: -1, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		_, err = sweeper.Once(ctx)
	}
	return err
}

// redrive mends the handler and sends the dead letters again, in the order of their messages. It leaves out those
// of messages that came second with their key, as an operator would.
func redrive(ctx context.Context, s *service) (err error) {
	if s.failedFirst, _, err = s.bed.letters(ctx, false); err != nil {
		return err
	}
	for _, one := range s.memories {
		one.mu.Lock()
		one.mended = true
		one.mu.Unlock()
	}
	letters, err := s.bed.operator.ListLetters(ctx, store.LetterQuery{}, 1000)
	if err != nil {
		return err
	}
	for _, first := range s.firsts() {
		i := slices.IndexFunc(letters, func(letter store.StoredLetter) bool {
			return letter.Consumer.Name == first.consumer && letter.MessageID == first.id
		})
		if i < 0 || s.refusedBy(letters[i].Reason) {
			continue
		}
		if err := release(ctx, s.bed.operator, letters[i]); err != nil {
			return fmt.Errorf("release %s of %s: %w", first.id, first.consumer, err)
		}
		_, err := s.bed.operator.Redrive(ctx, store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[i].ID, Who: "operator", Why: "mended"}})
		if err != nil {
			return fmt.Errorf("redrive %s of %s: %w", first.id, first.consumer, err)
		}
	}
	// This does the work of a relay.
	if err := s.reveal(ctx, s.bed, topic); err != nil {
		return err
	}
	return s.bed.exec(ctx, `
INSERT INTO watermill_orders (uuid, payload, metadata, transaction_id)
SELECT message_id, convert_from(payload, 'UTF8')::json, headers::json, '1' FROM oncebox.outbox WHERE topic = $1 ORDER BY id`, topic)
}

// release lets a leased consumer run a letter's intent again if its outcome is unknown: it has no effect outside.
func release(ctx context.Context, records store.Resolver, letter store.StoredLetter) error {
	unknown, err := records.Unresolved(ctx, letter.Consumer.Name, 0, 0, 1000)
	i := slices.IndexFunc(unknown, func(one store.Unresolved) bool { return one.ClaimID == letter.ClaimID })
	if i < 0 {
		return err
	}
	return records.Resolve(ctx, store.Resolution{
		ClaimID: letter.ClaimID, Seen: unknown[i].Record.LockVersion, Verb: store.ResolveReopened, Who: "operator", Why: "nothing happened",
	}, nil)
}
