package contract

import (
	"slices"
	"time"
)

// Which deployments run, and which have ended. All times are the store's.

const (
	// RenewEvery is how often a running process calls Renew.
	RenewEvery = time.Minute
	// upFor lets a deployment miss one renewal, and endsAfter several.
	upFor, endsAfter = 5 * RenewEvery / 2, 5 * RenewEvery
	// lastsAfter is how long a consumer must have run until a pause no longer passes for its end.
	lastsAfter = 24 * time.Hour
)

// Runs reports whether the deployment may still have a process, as far as the others of its consumer have noticed.
func (d Deployment) Runs() bool { return d.Silent < endsAfter }

// MayRun is Runs for a consumer that may have no process left to notice anything.
func (d Deployment) MayRun(now time.Time) bool {
	heard := d.Seen
	if heard.IsZero() {
		heard = d.Asked
	}
	return d.Runs() && (heard.IsZero() || now.Sub(heard) < endsAfter)
}

// IsUp reports whether the deployment is known to have a process.
func (d Deployment) IsUp(now time.Time) bool {
	return d.Runs() && !d.Stopped && !d.Seen.IsZero() && now.Sub(d.Seen) < upFor
}

// hasEnded reports whether there is a sign that the deployment has no process.
func (d Deployment) hasEnded(now time.Time) bool { return d.Stopped || !d.MayRun(now) }

// See records a sign of life. Many processes of one deployment change it only twice between two renewals.
func (d *Deployment) See(now time.Time) {
	if d.Stopped || now.Sub(d.Seen).Abs() >= RenewEvery/2 {
		d.Seen = now
	}
	d.Silent, d.Asked, d.Stopped = 0, time.Time{}, false
}

// Seen returns the last sign of life of any deployment, or zero.
func (c *Contract) Seen() (last time.Time) {
	for _, d := range c.Deployments {
		if d.Seen.After(last) {
			last = d.Seen
		}
	}
	return last
}

// EndedBy returns a time by which all deployments of a retired consumer had ended, or zero if it is not retired.
func (c *Contract) EndedBy() time.Time {
	if end := c.Seen().Add(endsAfter); !slices.ContainsFunc(c.Deployments, func(d Deployment) bool { return d.Seen.IsZero() }) && len(c.Deployments) > 0 && end.Before(c.Retired) {
		return end
	}
	return c.Retired
}

// OnlyObserves reports whether the consumer has last started in observe mode, and no process is known to enforce. c may be nil.
func (c *Contract) OnlyObserves(now time.Time) bool {
	return c != nil && c.Observer != nil && !c.IsUp(now)
}

// IsUp reports whether any deployment is known to have a process. c may be nil.
func (c *Contract) IsUp(now time.Time) bool {
	return c != nil && slices.ContainsFunc(c.Deployments, func(d Deployment) bool { return d.IsUp(now) })
}

// LastRun returns a time after which the deployment has had no process, or zero if it gives no signs of life.
func (d Deployment) LastRun() time.Time {
	if d.Stopped || d.Seen.IsZero() {
		return d.Seen
	}
	return d.Seen.Add(RenewEvery)
}

// Renew records that a deployment still runs. The others age by at most RenewEvery, so that neither an outage nor a clock that
// jumps can end one that runs. It returns the topics whose last deployment has ended now.
func (c *Contract) Renew(terms Terms, now time.Time) (unread []string) {
	own := c.Find(terms)
	if own < 0 { // as after a restore
		c.Sign(terms).See(now)
		return nil
	}
	c.Deployments[own].See(now)
	c.Retired = time.Time{}
	passed := min(max(now.Sub(c.Renewed), 0), RenewEvery)
	if c.Renewed.After(now.Add(endsAfter)) { // a clock was ahead
		c.Renewed = now
	}
	for i, d := range c.Deployments {
		if i == own || !d.Runs() || passed == 0 {
			continue
		}
		c.Deployments[i].Silent, c.Renewed = d.Silent+passed, now
		if last := c.latest(d.ReadsAs); last != nil && !last.Runs() {
			unread = append(unread, d.Topic)
		}
	}
	return unread
}

// Stop records the end of a process.
func (c *Contract) Stop(terms Terms, now time.Time) {
	if i := c.Find(terms); i >= 0 && !c.Deployments[i].Stopped {
		c.Deployments[i].Seen, c.Deployments[i].Stopped = now, true
	}
}

// Ask begins the wait for a sign of life from the deployments on a topic that have given none, as those that v0.4.0 has stored.
func (c *Contract) Ask(on Terms, now time.Time) {
	for i, d := range c.Deployments {
		if d.Runs() && d.ReadsAs(on) && d.Seen.IsZero() && d.Asked.IsZero() {
			c.Deployments[i].Asked = now
		}
	}
}

// Retire ends all deployments. Their terms stay, since the consumer may return while it has claims.
func (c *Contract) Retire(now time.Time) {
	if last := c.Last(); last != nil {
		last.Started += len(c.Deployments) // among ended ones, it still comes last
	}
	for i := range c.Deployments {
		c.Deployments[i].Silent = endsAfter
	}
	c.Retired = now
}

// lasts reports whether the consumer is more than a preview: it has run for long, or nobody knows for how long.
func (c *Contract) lasts() bool {
	last := c.Last()
	return last != nil && c.Retired.IsZero() && (c.Since.IsZero() || last.Seen.Sub(c.Since) >= lastsAfter)
}

// Readers returns the deployments that read a topic. A consumer that lasts stays a reader while it pauses, until it is retired.
func (c *Contract) Readers(on Terms, now time.Time) []Deployment {
	last := c.Last()
	return slices.DeleteFunc(slices.Clone(c.Deployments), func(d Deployment) bool {
		return !d.ReadsAs(on) || !d.MayRun(now) && (d.Started != last.Started || !c.lasts())
	})
}

// Note records that the consumer has had messages of these types.
func (c *Contract) Note(types ...string) {
	c.Had = slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Had, types))))
}

// mayHaveHad reports whether the consumer may have claims of a type. hasRun means that it has reported a message, which is
// all that an earlier release has noted.
func (c *Contract) mayHaveHad(typ string, hasRun bool) bool {
	return slices.Contains(c.Had, typ) || hasRun && c.Since.IsZero()
}

// OtherKeysUntil returns a time after which a backup has no claim that a deployment with these terms would miss, or zero if it has none at all.
// alive is the last sign of life in the backup.
func (c *Contract) OtherKeysUntil(terms Terms, alive time.Time) (until time.Time) {
	for _, d := range c.Deployments {
		if !d.hasOtherKeys(terms) {
			continue
		}
		last := alive
		if (d.Stopped || !d.Runs()) && d.Seen.Before(alive) {
			last = d.Seen
		}
		if !last.IsZero() && last.Add(upFor).After(until) {
			until = last.Add(upFor)
		}
	}
	return until
}

// RanUntil returns a time after which no process of the consumer has read a topic, by its signs of life. It is zero if a deployment
// gives none.
func (c *Contract) RanUntil(on Terms) (until time.Time) {
	for _, d := range c.Deployments {
		switch {
		case !d.ReadsAs(on):
		case d.Seen.IsZero() && d.Runs():
			return time.Time{}
		case !d.Seen.IsZero() && d.Seen.Add(upFor).After(until):
			until = d.Seen.Add(upFor)
		}
	}
	return until
}
