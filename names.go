package oncebox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Keys belong to a name. So two parts must not share one, and a part must keep its own.

// part is a job, a webhook or a guard. These sign no contracts, and are known by their reports.
type part struct {
	name string
	// front is as in [store.Settings].
	front string
}

// names returns those of all that has keys.
func (c *core) names() []string {
	names := slices.Clone(c.performs)
	for _, one := range c.others {
		names = append(names, one.name)
	}
	for _, one := range c.consumers {
		names = append(names, one.name)
	}
	return names
}

// namesakes reports names that two parts have. Each would take the other's keys for its own.
func (c *core) namesakes() error {
	names := slices.Sorted(slices.Values(c.names()))
	var wrong []error
	for i, name := range names {
		if name != "" && i > 0 && name == names[i-1] && (i == 1 || name != names[i-2]) {
			wrong = append(wrong, fmt.Errorf("%q names two of the service's consumers, jobs, webhooks and guards, which would share their claims", name))
		}
	}
	return errors.Join(wrong...)
}

// warnOfRenamedParts names the parts of which a new one may be the successor. It refuses nothing, since they may belong to another service.
func (r *run) warnOfRenamedParts(ctx context.Context) {
	if len(r.others) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	reports, err := triage.ReportsOf(ctx, r.db.roles, "", store.ReportsDistinct)
	if err != nil {
		r.config.Logger.DebugContext(ctx, "service can't look for renamed parts", "error", err)
		return
	}
	for _, own := range r.others {
		if former := formerNames(own, r.names(), reports); len(former) > 0 {
			r.config.Logger.WarnContext(ctx, "an endpoint, webhook or job is new, and this service lacks another that still has keys", "new", own.name, "other", former,
				"risk", "if that was renamed, what it has done can take effect again", "next", "give it its name back; do nothing if the other belongs to another service")
		}
	}
}

// formerNames returns the names that a part may have had, sorted. taken are those of its service. One that has reported is not new.
func formerNames(own part, taken []string, reports []store.Reported) (former []string) {
	for _, one := range reports {
		name, job := one.Consumer.Name, one.Settings.Job
		inUse := time.Since(one.At) < one.Settings.Retention && !one.Settings.Retired && (job == nil || !job.Retired)
		if name == own.name {
			return nil
		}
		if inUse && one.Settings.Front == own.front && !slices.Contains(taken, name) {
			former = append(former, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(former)))
}
