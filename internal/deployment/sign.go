//go:build ignore

package deployment

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// A consumer outlives its deployments. Each is compared with the consumer's contract, signs it before its first message,
// and renews it while it runs; see renew.go. Package internal/contract has the rules.

// contracts are those of all consumers, as they were read at one time.
type contracts struct {
	byName    map[string]*contract.Contract
	revisions map[string]int64
	// reports has the last of each consumer, and observers the last in observe mode, if reports were read.
	reports, observers map[string]store.Reported
	// unkept is why the store keeps no contracts, or nil. They are then made of the last day's reports.
	unkept error
}

func (all contracts) of(name string) *contract.Contract {
	if all.byName[name] == nil {
		all.byName[name] = new(contract.Contract)
	}
	return all.byName[name]
}

var errNoContracts = lack{"contracts (store.Contracts)", "a wrapper must pass that role on"}

// readContracts reads all contracts. withReports adds the deployments that have signed none.
func readContracts(ctx context.Context, st roles, withReports bool) (all contracts, err error) {
	all = contracts{
		byName: make(map[string]*contract.Contract), revisions: make(map[string]int64), unkept: errNoContracts,
		reports: make(map[string]store.Reported), observers: make(map[string]store.Reported),
	}
	var stored []store.Contract
	if keeper, can := st.(store.Contracts); can {
		if stored, all.unkept = keeper.Contracts(ctx); all.unkept != nil && !isUnprepared(all.unkept) {
			return all, all.unkept
		}
	}
	for _, one := range stored {
		if err := json.Unmarshal(one.Terms, all.of(one.Consumer)); err != nil {
			return all, fmt.Errorf("%s: its stored contract is damaged: %w", about(one.Consumer), err)
		}
		all.revisions[one.Consumer] = one.Revision
	}
	if withReports || all.unkept != nil {
		err = all.adoptReports(ctx, st)
	}
	return all, err
}

func isUnprepared(err error) bool {
	return errors.Is(err, store.ErrNoTables) || errors.Is(err, store.ErrNoRights)
}

func unlessUnprepared(err error) error {
	if isUnprepared(err) {
		return nil
	}
	return err
}

func (all contracts) adoptReports(ctx context.Context, st roles) error {
	reports, err := triage.ReportsOf(ctx, st, "", store.ReportsDistinct)
	for _, one := range slices.Backward(reports) {
		if one.Consumer.Shadow {
			all.observers[one.Consumer.Name] = one
			continue
		}
		all.of(one.Consumer.Name).Adopt(contract.Reported(one.Settings.Path, one.Settings.Topics, one.Settings.Types), one.At)
		all.reports[one.Consumer.Name] = one
	}
	return err
}

// change applies an edit to the contract of a consumer, and stores the result if that differs and the store keeps any. Errors
// include [store.ErrConflict].
func (all contracts) change(ctx context.Context, st roles, name string, edit func(*contract.Contract)) error {
	before := all.of(name).Encode(store.MaxContractBytes)
	edit(all.of(name))
	after := all.of(name).Encode(store.MaxContractBytes)
	keeper, can := st.(store.Contracts)
	if !can || all.unkept != nil || bytes.Equal(before, after) {
		return nil
	}
	err := keeper.SaveContract(ctx, store.Contract{Consumer: name, Revision: all.revisions[name] + 1, Terms: after})
	if err == nil {
		all.revisions[name]++
	}
	return err
}

// deployment is a consumer as this process runs it.
type deployment struct {
	settings *Settings
	terms    contract.Terms
	leaves   payload.Leaves
	// unlessLenient is a mistake that release a31056e4 has let pass, or nil.
	unlessLenient error
}

// compare holds a deployment against the contracts. began are the rules under which its consumer began.
func (r *run) compare(ctx context.Context, all contracts, d deployment, now time.Time) (verdict contract.Verdict, began contract.Reading) {
	name := d.settings.Name
	own := all.of(name)
	began, err := all.readingOf(ctx, r.db.store, name)
	start := contract.Start{Terms: d.terms, At: now, Lenient: d.rules(began) == contract.Lenient, Accepts: d.settings.KeysMayChange, Leaves: d.leaves}
	_, start.HasRun = all.reports[name]
	if reader, can := r.db.store.(store.DeferralReader); can && err == nil && own.Last() != nil && !own.IsLast(d.terms) {
		var deferrals []store.Deferrals
		deferrals, err = reader.Deferrals(ctx)
		start.Waiting = slices.ContainsFunc(deferrals, func(of store.Deferrals) bool { return of.Consumer == name && of.Messages > 0 })
	}
	if err = cmp.Or(within("database", unlessUnprepared(err)), r.hasQueueAlone(all, d)); err != nil {
		return contract.Verdict{Refusals: []error{err}}, began
	}
	verdict = own.Compare(start)
	_, observes := all.observers[name]
	start.Accepts = start.Accepts || own.Last() == nil && (observes || began == contract.Lenient && all.unkept == nil) // it is not new
	own.CompareTopic(&verdict, name, start, r.neighbours(all, name))
	if d.unlessLenient != nil && start.Lenient {
		verdict.Warnings = append(verdict.Warnings, d.unlessLenient)
	} else if d.unlessLenient != nil {
		verdict.Refusals = append(verdict.Refusals, d.unlessLenient)
	}
	return verdict, began
}

// neighbours returns the consumers beside the named one.
func (r *run) neighbours(all contracts, name string) (others []contract.Neighbour) {
	for other := range all.observers {
		all.of(other)
	}
	for _, other := range slices.Sorted(maps.Keys(all.byName)) {
		one := contract.Neighbour{Contract: all.of(other), Name: other}
		_, one.HasRun = all.reports[other]
		if i := slices.IndexFunc(r.wired, func(w *wired) bool { return w.name == other }); i >= 0 {
			one.Next = &r.wired[i].terms
		}
		if last, observes := all.observers[other]; observes && one.Last() == nil && one.Next != nil { // its handlers have run too
			one.Contract, one.HasRun = new(contract.Contract), true
			one.Adopt(contract.Reported(last.Settings.Path, one.Next.Topic, last.Settings.Types), last.At) // an observer reports no topic
		}
		if other != name {
			others = append(others, one)
		}
	}
	return others
}

// isSameQueue takes a name for any URL that ends in it. Queues of two accounts that share a name both need their URLs.
func isSameQueue(a, b string) bool { return a == b || path.Base(a) == b || a == path.Base(b) }

// hasQueueAlone refuses a consumer that comes to a queue which another one reads.
func (r *run) hasQueueAlone(all contracts, d deployment) error {
	if _, queues := r.broker.(destination.Queues); !queues {
		return nil
	}
	const harm = "each would get only some of its messages: give each consumer a queue of its own"
	for _, other := range r.wired {
		if other.name != d.settings.Name && isSameQueue(other.topic, d.terms.Topic) {
			return fmt.Errorf("%s reads its queue too, so %s", about(other.name), harm)
		}
	}
	reads := func(name string) bool {
		last, own := all.of(name).Last(), d.terms
		if last != nil && isSameQueue(last.Topic, own.Topic) {
			own.Topic = last.Topic
		}
		return last != nil && last.ReadsAs(own) && all.of(name).Retired.IsZero()
	}
	if d.settings.KeysMayChange || reads(d.settings.Name) {
		return nil
	}
	for _, other := range slices.Sorted(maps.Keys(all.byName)) {
		if r.subscriberOf(other) == nil && reads(other) {
			return fmt.Errorf("%s of another deployment reads its queue, so %s; if that one is gone, retire it with `oncebox consumers retire`, or Configure KeysMayChange", about(other), harm)
		}
	}
	return nil
}

// keepsContracts refuses consumers that would lose, double or strand what their earlier deployments have left.
func (r *run) keepsContracts(ctx context.Context) (err error) {
	if len(r.wired) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	all, now, err := readAt(ctx, r.db.store, true)
	if err != nil {
		return within("database", err)
	}
	if all.unkept != nil {
		r.config.Logger.WarnContext(ctx, "no contracts are stored, so only keys are compared with earlier deployments, and only with the last day's", "error", all.unkept)
	}
	wrong := make([]error, len(r.wired))
	for i, one := range r.wired {
		r.keepSpellings(all.of(one.name), one)
		verdict, _ := r.compare(ctx, all, one.deployment, now)
		wrong[i] = within(about(one.name), verdict.Refusals...)
	}
	return errors.Join(wrong...)
}

// keepSpellings lets a consumer know a member that is spelled otherwise as it has before. The order of a key's parts and the
// fingerprint depend on that.
func (r *run) keepSpellings(own *contract.Contract, w *wired) {
	d := w.dispatcher
	if d == nil {
		return
	}
	for _, one := range d.routes {
		if stored := own.Spellings(w.terms, one.name, one.plan); len(stored) > 0 {
			one.kind = one.respelled(stored)
		}
	}
	w.terms = r.termsOf(w.subscriber, &d.settings, d.routes)
	w.settings.Types = w.terms.Keys
}

// readAt is readContracts with the store's time.
func readAt(ctx context.Context, st roles, withReports bool) (all contracts, now time.Time, err error) {
	if now, err = st.Now(ctx); err == nil {
		all, err = readContracts(ctx, st, withReports)
	}
	return all, now.UTC(), err
}

// signed is the result of sign.
type signed struct {
	contracts
	at    time.Time
	began map[string]contract.Reading // the rules under which each consumer began
	news  bool                        // running processes must learn of it
}

// sign stores the terms of deployments, and returns the contracts with them. It compares each again, since another process may
// have signed meanwhile.
func (r *run) sign(ctx context.Context, unsigned ...deployment) (s signed, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	s.began = make(map[string]contract.Reading)
	s.contracts, s.at, err = readAt(ctx, r.db.store, true)
	for err == nil && len(unsigned) > 0 {
		d := unsigned[0]
		name := d.settings.Name
		verdict, began := r.compare(ctx, s.contracts, d, s.at)
		if len(verdict.Refusals) > 0 {
			return s, within(about(name), verdict.Refusals...)
		}
		if d.signs() && s.of(name).IsNews(d.terms) && d.terms.Topic != "" {
			s.news, err = true, r.announce(ctx, s.contracts, d)
		}
		if err == nil {
			err = s.change(ctx, r.db.store, name, func(c *contract.Contract) {
				if r.enter(c, d, began, s.at); d.signs() {
					c.Took = slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Took, verdict.Took))))
				}
			})
		}
		if errors.Is(err, store.ErrConflict) {
			s.contracts, err = readContracts(ctx, r.db.store, true)
			continue
		}
		for _, change := range verdict.Warnings {
			d.settings.Logger.WarnContext(ctx, "consumer differs from an earlier deployment", "consumer", name, "change", change)
		}
		s.began[name], unsigned = began, unsigned[1:]
	}
	return s, within("database", err)
}

// signs is false for an observer, whose claims are separate.
func (d deployment) signs() bool { return d.settings.Mode != dedup.Observe }

// enter writes a deployment into its contract.
func (r *run) enter(c *contract.Contract, d deployment, began contract.Reading, now time.Time) {
	if !c.IsSigned() {
		if c.Reading = began; began != contract.Lenient && len(c.Deployments) == 0 {
			c.Since = now
		}
	}
	if !d.signs() {
		return
	}
	own := c.Sign(d.terms)
	if d.terms.Topic == "" { // a handler of package cqrs gives no signs of life
		return
	}
	own.See(now)
	own.With = nil
	for _, other := range r.wired {
		if other.name != d.settings.Name {
			own.With = append(own.With, other.name)
		}
	}
}

// signAll signs for the service's own consumers, and gives running processes the time to notice.
func (r *run) signAll(ctx context.Context) error {
	if len(r.wired) == 0 {
		return nil
	}
	unsigned := make([]deployment, len(r.wired))
	for i, one := range r.wired {
		unsigned[i] = one.deployment
	}
	s, err := r.sign(ctx, unsigned...)
	if err != nil {
		return err
	}
	for _, one := range r.wired {
		one.began = s.began[one.name]
		if d := one.dispatcher; d != nil {
			d.follow(one.rules(one.began))
			d.remember(s.of(one.name).Had)
		}
		if one.dispatcher != nil && one.settings.Reading == "" && one.began == contract.Lenient {
			one.settings.Logger.WarnContext(ctx, "consumer keeps the lenient rules of release a31056e4: it acks unknown types, and reads few names of types",
				"consumer", one.name, "next", "see docs/types.md, and Configure Reading: oncebox.Strict, or oncebox.Lenient to keep them without this line")
		}
	}
	r.peers.advance(s.at)
	if r.peers.show(s.contracts); s.news {
		deadline.Sleep(ctx, noticeWithin)
	}
	return nil
}

// announce puts a deployment's types into a report, for processes that read no contract.
func (r *run) announce(ctx context.Context, all contracts, d deployment) error {
	last := all.reports[d.settings.Name]
	if last.Settings.Types == "" || !slices.ContainsFunc(all.of(d.settings.Name).Deployments, func(one contract.Deployment) bool { return one.Reported }) {
		return nil
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(d.terms.Keys)) {
		lines = append(lines, name+"\t"+d.terms.Keys[name])
	}
	report := store.Report{Consumer: last.Consumer, Clock: time.Now(), Settings: last.Settings}
	report.Settings.Types, report.Settings.Braking, report.Settings.Retired = strings.Join(lines, "\n"), false, false
	_, _ = rand.Read(report.Process[:]) // never fails
	return r.db.store.ReportConsumer(ctx, report)
}
