package oncebox

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Keys belong to a name. So two parts must not share one, and a part must keep its own.

// part is a job, a webhook or a guard. Its reports show that it has keys.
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

// refuseRenames refuses a name of an endpoint, a webhook, a job or a performer that would forget the keys of its predecessor.
// Otherwise it stores the names.
func (r *run) refuseRenames(ctx context.Context) error {
	if len(r.others) == 0 && len(r.performers()) == 0 || r.db.roles.Contracts == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	_, _, err := servicestate.PartsRecord.Change(ctx, r.db.roles, func(stored *servicestate.Parts) error {
		return errors.Join(r.admitParts(ctx, stored), r.admitPerformers(ctx, stored))
	})
	return err
}

// admitParts adds the parts that are new, and refuses each that may be the successor of one that the service lacks.
func (r *run) admitParts(ctx context.Context, stored *servicestate.Parts) (wrong error) {
	added := slices.DeleteFunc(slices.Clone(r.others), func(own part) bool { return stored.Started[own.name] != "" })
	if len(added) == 0 {
		return nil
	}
	reports, err := triage.ReportsOf(ctx, r.db.roles, "", store.ReportsDistinct)
	if err == nil {
		reports, err = r.withUnreported(ctx, reports, stored.Started)
	}
	if err != nil {
		return mistake.Within("database", err)
	}
	if stored.Started == nil {
		stored.Started = make(map[string]string)
	}
	for _, own := range added {
		settings := r.editsOf(own.name)
		if former := formerNames(own, slices.Concat(r.names(), settings.Beside), reports); len(former) > 0 {
			wrong = errors.Join(wrong, contract.Consent{Consumer: own.name, Names: settings.Accept}.Refusal(contract.Change{"rename", own.front}, fmt.Errorf(
				"%q is new, and this service lacks %q, whose keys are still kept. After a rename, what was done can take effect again, so keep the name. "+
					"If both are to run, Configure Beside: %#v for the new name", own.name, former, former)))
		}
		stored.Started[own.name] = own.front
	}
	return wrong
}

// withUnreported adds a report for each part that has taken a key, and whose process has died before its first report.
func (r *run) withUnreported(ctx context.Context, reports []store.Reported, kinds map[string]string) ([]store.Reported, error) {
	if len(kinds) == 0 {
		return reports, nil
	}
	overview, err := r.db.roles.Watched.Overview(ctx)
	for _, state := range overview.Consumers {
		if kind := kinds[state.Name]; kind != "" && state.SeenAt.IsZero() {
			unreported := store.Reported{At: time.Now()}
			unreported.Consumer, unreported.Settings = state.Consumer, store.Settings{Front: kind, Retention: state.Retention}
			reports = append(reports, unreported)
		}
	}
	return reports, err
}

// performers returns those of all the service's sagas.
func (c *core) performers() (all []servicestate.Performer) {
	for _, facts := range c.sagaFacts {
		all = append(all, facts.performers...)
	}
	return all
}

// admitPerformers refuses another performer for an action that instances may have begun, since it has other records and provider keys.
func (r *run) admitPerformers(ctx context.Context, stored *servicestate.Parts) (wrong error) {
	own := r.performers()
	kept := slices.DeleteFunc(slices.Clone(stored.Performers), func(was servicestate.Performer) bool {
		is, isKnown := r.successorOf(was)
		if !isKnown || is.Name == was.Name {
			return false
		}
		if is.Version == was.Version || r.mayHaveInstances(ctx, was.Saga, was.Version) {
			wrong = errors.Join(wrong, contract.Consent{Consumer: is.Name, Names: r.editsOf(is.Name).Accept}.Refusal(contract.Change{"performer", was.Saga, was.Name}, fmt.Errorf(
				"saga %q: version %d has the performer %q for its %s, and %q would call again under new keys. Keep the name, "+
					"or raise Version and add the former definition too, until its instances have ended", was.Saga, was.Version, was.Name, was.Action, is.Name)))
		}
		return true
	})
	stored.Performers = slices.Concat(kept, slices.DeleteFunc(own, func(is servicestate.Performer) bool { return slices.Contains(kept, is) }))
	return wrong
}

// successorOf returns the performer that the service has for the instances of a stored one: that of their version, or else of the newest.
func (c *core) successorOf(was servicestate.Performer) (is servicestate.Performer, isKnown bool) {
	var chosen sagaFacts
	for _, facts := range c.sagaFacts {
		if facts.name == was.Saga && chosen.version != was.Version && (facts.version == was.Version || facts.version > max(chosen.version, was.Version)) {
			chosen = facts
		}
	}
	at := slices.IndexFunc(chosen.performers, func(own servicestate.Performer) bool { return own.Action == was.Action })
	if at < 0 {
		return is, false
	}
	return chosen.performers[at], true
}

// mayHaveInstances reports whether a version of a saga has instances that have not ended, or the store can't tell.
func (r *run) mayHaveInstances(ctx context.Context, name string, version int) bool {
	const page = 1000
	for _, which := range []store.SagaSet{store.SagasLive, store.SagasParked} {
		for skip, more := 0, true; more; skip += page {
			instances, err := r.db.roles.Sagas.ListSagas(ctx, name, which, skip, page)
			if err != nil || slices.ContainsFunc(instances, func(instance store.Saga) bool { return instance.Definition == version }) {
				return true
			}
			more = len(instances) == page
		}
	}
	return false
}

// checkEditsOfPart refuses the settings that a call of Configure would set in vain for an endpoint, a webhook or a job.
func checkEditsOfPart(name string, change func(*Settings)) error {
	var settings Settings
	change(&settings)
	if settings.Accept, settings.Beside = nil, nil; !reflect.ValueOf(settings).IsZero() {
		return fmt.Errorf("Configure: %q takes only Accept and Beside; its other settings are in its own Config", name)
	}
	return nil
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
