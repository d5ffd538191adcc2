package deployment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/store"
)

// A rebuild is a new consumer, so its claims, versions, lanes and group are its own. It shares only its events with the earlier one.

// planRebuild completes the outset of a rebuild, or refuses it.
func (r *Deployment) planRebuild(ctx context.Context, all contracts, d *Consumer, log horizon.Log, made *outset) error {
	name := d.Outset.Rebuilds
	earlier := all.of(name)
	switch last, beside := earlier.Last(), r.named(name); {
	case last == nil && beside != nil: // as on the empty database of a test
		earlier = &contract.Contract{Deployments: []contract.Deployment{{Terms: beside.Terms, Pauses: true}}}
	case last == nil && slices.ContainsFunc(slices.Collect(maps.Values(all.byName)), func(c *contract.Contract) bool { return c.Last() != nil && c.Last().ReadsAs(d.Terms) }):
		return fmt.Errorf("%s has never run on this database, although others read the topic: correct the name, or remove the setting", mistake.Consumer(name))
	}
	if err := mayRebuild(earlier, d, made.Decided); err != nil {
		return mistake.Within(mistake.Consumer(name), err)
	}
	lost, finished, err := findBeginning(ctx, all, name, log, d.Terms)
	switch {
	case err != nil:
		return err
	case lost != "" && d.Outset.StartAt.IsZero():
		return fmt.Errorf("the topic has lost its beginning (%s), so the read model would be incomplete: to accept that, Configure StartAt, such as time.Unix(0, 0) for all that is left", lost)
	case lost != "":
		d.Logger.WarnContext(ctx, "the topic has lost its beginning, so the rebuild gets only what is left", "consumer", d.Name, "sign", lost)
	case d.Outset.StartAt.IsZero():
		made.Position = horizon.Position{}
	}
	if made.Lineage, err = r.lineageAfter(ctx, all, name, d.Terms, finished); err != nil {
		return mistake.Within("database", err)
	}
	if last := earlier.Last(); last != nil && !findsClaims(last.Terms, d.Terms) {
		danger := fmt.Errorf("its keys or the names of its types are not those of %s, so it can't tell whose events were published. "+
			"It would publish for all messages from now on, even if the other does too", mistake.Consumer(name))
		change := contract.Change{"rebuild", name, fmt.Sprintf("%q %q", last.Keys, d.Terms.Keys), d.OwnKey}
		if err := d.consent().Refusal(change, danger); err != nil && !d.Outset.Republish {
			return err
		}
		made.Lineage.Before = made.Decided
		if r.replay.isOpen { // the earlier one has published only up to the backup
			made.Lineage.Before = cmp.Or(r.replay.from, made.Decided)
		}
	} else if made.Sender = name; d.Outset.Republish {
		made.Sender = ""
	} else if began := all.outsets[name]; began != nil {
		made.Sender = cmp.Or(began.Sender, name)
	}
	return nil
}

// findBeginning says what shows that the topic of a rebuild has lost messages which the named consumer has had. finished is the time up to which that
// has acked the topic, or zero if the broker does not tell.
func findBeginning(ctx context.Context, all contracts, name string, log horizon.Log, own contract.Terms) (lost string, finished time.Time, err error) {
	topic := own.Topic
	fact, _, err := servicestate.StandingOf(name).Find(all.records)
	if err != nil {
		return "", finished, err
	}
	var had time.Time
	switch last := all.reports[name]; { // it reports when it gets a message
	case last.Settings.Front != "messages" || last.Settings.Topics != topic:
	case fact.Topic == topic: // its mark tells topics apart, so only an empty one is left to find
		had = time.Now().AddDate(1, 0, 0)
	default:
		had = last.At.Add(time.Minute)
	}
	if fact.Topic != topic {
		fact = servicestate.Standing{}
	}
	if lost, err = log.Lost(ctx, topic, had); err != nil {
		return "", finished, err
	}
	now, err := log.Standing(ctx, own.Group, topic, fact.Mark)
	if err != nil {
		return "", finished, err
	}
	if fact.Remade || now.Gap.Remade {
		lost = cmp.Or(lost, horizon.Remade)
	}
	if last := all.of(name).Last(); last != nil && last.Group != "" {
		look := servicestate.Look{At: last.Seen}
		if look.Standing, err = log.Standing(ctx, last.Group, topic, fact.Mark); err == nil { // a retired group may be forbidden by now
			fact.Enter(look)
		}
	}
	return lost, fact.Finished, nil
}

func mayRebuild(earlier *contract.Contract, d *Consumer, now time.Time) error {
	switch last := earlier.Last(); {
	case last == nil:
	case last.Leased:
		return errors.New("is leased, and its calls would be made again")
	case last.Topic != "" && !last.ReadsAs(d.Terms):
		return fmt.Errorf("reads another topic, %q", last.Topic)
	case earlier.Retired.IsZero() && !d.Outset.Republish && servicestate.MayPause(earlier, now) != nil:
		return errors.New("would not notice the rebuild, so both could publish an event: first run it in a service of this release, or retire it")
	}
	return nil
}

// findsClaims reports whether both give a message the same key. A type that is gone may be a new one under another name.
func findsClaims(then, now contract.Terms) bool {
	kept := 0
	for name, key := range then.Keys {
		if now.Keys[name] == key {
			kept++
		} else if now.Keys[name] != "" {
			return false
		}
	}
	return (kept == len(then.Keys) || kept == len(now.Keys)) && (kept > 0 || len(then.Keys) == len(now.Keys))
}

// lineageAfter returns that of a consumer which rebuilds the named one. That one has acked its topic up to finished, unless this is
// zero.
func (r *Deployment) lineageAfter(ctx context.Context, all contracts, name string, terms contract.Terms, finished time.Time) (*rebuild.Lineage, error) {
	made := rebuild.Lineage{Root: name}
	if began := all.outsets[name]; began != nil {
		if began.Lineage != nil {
			made = *began.Lineage
		}
		made.Before = restore.Later(made.Before, began.From)
	}
	made.Earlier, made.Signs = slices.Concat([]string{name}, made.Earlier), true
	whole, err := r.Store.Watched.Overview(ctx)
	if i := slices.IndexFunc(whole.Consumers, func(one store.ConsumerState) bool { return one.Name == name && !one.Shadow }); i >= 0 {
		own := whole.Consumers[i]
		made.Retention = min(cmp.Or(made.Retention, own.Retention), own.Retention)
		// Its group may have read messages before it had claims.
		made.Before = restore.Later(made.Before, slices.MinFunc([]time.Time{own.Since, cmp.Or(finished, own.Progress)}, time.Time.Compare).Add(-time.Minute))
	}
	for _, former := range all.of(name).Deployments { // what it has handled under other keys has no claim that the rebuild could find
		if until := former.LastRun(); !until.IsZero() && !finished.IsZero() && !findsClaims(former.Terms, terms) {
			made.Before = restore.Later(made.Before, slices.MinFunc([]time.Time{until, finished}, time.Time.Compare))
		}
	}
	return &made, err
}

// lineageIn returns nil unless the consumer is a rebuild, or has one.
func (c *Consumer) lineageIn(state servicestate.Lifecycle) *rebuild.Lineage {
	found := state.LineageOf(c.Name)
	if found != nil && c.outset != nil {
		found.Sender = c.outset.Sender
	}
	return found
}

// rebuildLasts is how long even a rebuild with Republish keeps all its claims. After that its reports hold the sweeper back.
const rebuildLasts = 24 * time.Hour

// enterRebuilds adds the rebuilds of this deployment to the state, and ends those that are over. They stay there, since an old message may
// still be unread, deferred or a dead letter.
func (r *Deployment) enterRebuilds(s servicestate.Lifecycle, all contracts, now time.Time) {
	isRetired := func(name string) bool { return r.named(name) == nil && !all.of(name).Retired.IsZero() }
	mayRun := func(name string) bool { return r.named(name) != nil || !isRetired(name) && all.of(name).Last() != nil }
	for name, one := range s.Rebuilds {
		own := r.named(name)
		alone := own != nil && own.Outset.Rebuilds == "" && !slices.ContainsFunc(one.Earlier, mayRun)
		switch open := one.Until.IsZero(); {
		case open && alone:
			one.Until, one.Replaced = all.endOf(one.Earlier, now), true
		case open && isRetired(name):
			one.Until = now
		case !open && own != nil && !alone:
			one.Until, one.Joined = time.Time{}, now
		}
		if s.Rebuilds[name] = one; own != nil && own.Outset.Republish {
			delete(s.Rebuilds, name)
		}
	}
	for _, one := range r.Consumers {
		if one.Outset.Rebuilds == "" {
			continue
		}
		began := all.outsets[one.Name]
		s.Spare(one.Name, began.Decided.Add(rebuildLasts))
		if _, has := s.Rebuilds[one.Name]; !has && !one.Outset.Republish {
			s.Rebuilds[one.Name] = servicestate.Rebuild{Lineage: *began.Lineage, Joined: now}
		}
	}
}

// endOf returns a time after which none of these consumers has had a process. A message that has come since is new, however long it has waited.
func (all contracts) endOf(names []string, now time.Time) (end time.Time) {
	for _, name := range names {
		ended := all.of(name).EndedBy()
		if ended.IsZero() || ended.After(now) {
			return now
		}
		end = restore.Later(end, ended)
	}
	return cmp.Or(end, now)
}

// refuseReplaced is for a retired consumer that comes back after its rebuild has gone on alone.
func (r *Deployment) refuseReplaced(s servicestate.Lifecycle, all contracts) (err error) {
	for _, one := range r.Consumers {
		for name, later := range s.Rebuilds {
			if later.Replaced && slices.Contains(later.Earlier, one.Name) && !all.of(one.Name).Retired.IsZero() {
				danger := fmt.Errorf("%s: was replaced by its rebuild %q, and would publish that one's events again: give it a new name, and "+
					"Configure Rebuilds: %[2]q", mistake.Consumer(one.Name), name)
				err = errors.Join(err, one.consent().Refusal(contract.Change{"return", name}, danger))
			}
		}
	}
	return err
}

// announceRebuild returns how long a consumer must wait until running processes know of its rebuild.
func (c *Consumer) announceRebuild(ctx context.Context, s servicestate.Lifecycle, now time.Time) time.Duration {
	own, is := s.Rebuilds[c.Name]
	switch age := max(now.Sub(own.Joined), 0); {
	case !is || !own.Until.IsZero():
	case age < servicestate.ObeyedWithin:
		c.Logger.InfoContext(ctx, "service waits a few seconds, until running processes know of the rebuild", "consumer", c.Name)
		return servicestate.ObeyedWithin - age
	case age > rebuildLasts:
		c.Logger.WarnContext(ctx, "a rebuild keeps all its claims until it is ended", "consumer", c.Name, "rebuilds", own.Earlier[0],
			"next", "once it has caught up, retire the earlier consumer, and remove Rebuilds")
	}
	return 0
}
