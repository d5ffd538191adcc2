package oncebox

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// A consumer outlives its deployments. Its reports say which types each deployment has handled, and how it has made
// their keys. They show a new deployment whether it would find the claims of the last one, and an old deployment which
// messages it must leave to the new one.

// How a key is made, beside the paths of tagged fields.
//
// Invariant: reports hold these texts, so they never change.
const (
	ownKey      = "Settings.Key"
	functionKey = "Type.Key"
	cqrsKey     = "cqrs"
	aliasOnly   = "alias" // it is another name of a type
	byTenant    = " within a Tenant"
	// These stand for all types of a consumer of package cqrs, since a processor shows them only with their messages.
	ofCQRS, byMarshaler = "its messages", "each type"
)

// keyOf says how a type's key is made. With a Key in the settings, a Tenant still has entities of its own.
func keyOf(k *kind, own bool) string {
	if own {
		return ownKey + k.within()
	}
	return k.keyedBy
}

func (k *kind) within() string {
	if k.tenant == nil {
		return ""
	}
	return byTenant
}

// cqrsKeys says how a consumer of package cqrs makes its keys, as far as its first type shows it. Its claims have the
// marshaler's name of a type.
func cqrsKeys(first *kind, as called, own bool) map[string]string {
	keys := map[string]string{"": cqrsKey, ofCQRS: "that of its type" + first.within()}
	if own {
		keys = map[string]string{"": ownKey, ofCQRS: keyOf(first, own)}
	}
	switch {
	case !as.group && !own:
		keys[as.typ] = first.keyedBy
	case as.typ == first.of.String():
		keys[byMarshaler] = "made with the name of its package"
	case as.typ == first.of.Name():
		keys[byMarshaler] = "made without the name of its package, by the marshaler's GenerateName"
	}
	return keys
}

// deployment is what a consumer's claims depend on.
type deployment struct {
	leased bool
	keys   map[string]string // by the name of each type
}

func deploymentOf(report store.Reported) deployment {
	found := deployment{report.Settings.Path == "leased", make(map[string]string)}
	for line := range strings.Lines(report.Settings.Types) {
		name, key, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		found.keys[name] = key
	}
	return found
}

// source says where its keys come from.
func (d deployment) source() string {
	keys := slices.Collect(maps.Values(d.keys))
	switch {
	case len(keys) == 0, slices.Contains(keys, ownKey), slices.Contains(keys, ownKey+byTenant):
		return "a Key of its own"
	case slices.Contains(keys, cqrsKey):
		return "the types of a cqrs processor"
	}
	return "its types"
}

// lacks returns the types of other that d does not have.
func (d deployment) lacks(other deployment) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(other.keys)) {
		if _, has := d.keys[name]; !has && other.keys[name] != aliasOnly {
			names = append(names, name)
		}
	}
	return names
}

// follows returns an error if d would not find the claims of last.
func (d deployment) follows(last deployment, ignored []string) error {
	switch {
	case d.leased != last.leased:
		return errors.New("changes between Handle and HandleLeased, whose claims are separate")
	case d.source() != last.source():
		return fmt.Errorf("took its keys from %s, and now takes them from %s: Configure the Key and the Fingerprint that it had, or none if it had none",
			last.source(), d.source())
	}
	for _, name := range slices.Sorted(maps.Keys(d.keys)) {
		if before, now := last.keys[name], d.keys[name]; before != "" && before != now && before != aliasOnly {
			if name != ofCQRS && name != byMarshaler {
				name = strconv.Quote(name)
			}
			return fmt.Errorf("the key of %s was %s, and now is %s", name, before, now)
		}
	}
	gone := slices.DeleteFunc(d.lacks(last), func(name string) bool { return slices.Contains(ignored, name) })
	switch added := last.lacks(d); {
	case len(gone) == 0 || len(added) == 0:
	case d.keys[""] == cqrsKey && !slices.Contains(gone, byMarshaler) && !slices.Contains(added, byMarshaler):
		return fmt.Errorf("has handled %q, and now handles %q instead. A type's name is part of its claims: let the marshaler's "+
			"GenerateName return the former one", gone, added)
	case d.source() == "its types":
		return fmt.Errorf("has handled %q, and now handles %q instead. A type's name is part of its keys: if the type was renamed, "+
			"Describe it with its former Name; if not, Configure the former in Ignore", gone, added)
	}
	return nil
}

// history holds the latest report of each deployment of all consumers, newest first.
type history []store.Reported

func readHistory(ctx context.Context, st roles) (history, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return triage.ReportsOf(ctx, st, "", store.ReportsDistinct)
}

func (h history) of(name string) history {
	return slices.DeleteFunc(slices.Clone(h), func(one store.Reported) bool { return one.Consumer.Name != name || one.Consumer.Shadow })
}

// admits refuses a consumer that would not find its claims, and so repeat its effects. A deployment that has run before
// is a rollback, and may start.
func (h history) admits(settings *Settings, leased bool) error {
	now, before := deployment{leased, settings.Types}, h.of(settings.Name)
	if len(before) == 0 || settings.KeysMayChange || slices.ContainsFunc(before, func(one store.Reported) bool {
		then := deploymentOf(one)
		return then.leased == leased && maps.Equal(then.keys, now.keys)
	}) {
		return nil
	}
	if err := now.follows(deploymentOf(before[0]), settings.Ignore); err != nil {
		return fmt.Errorf("%w. Earlier messages would be handled again if they return; to accept that, Configure KeysMayChange", err)
	}
	return nil
}

// noticeWithin is how long a process may take to notice that another one handles a further type.
const noticeWithin = 2 * time.Second

// announce reports the types that the consumers have gained, and gives running processes the time to notice. A
// consumer's own reports begin only with its first message, which an older process may get instead.
func (r *run) announce(ctx context.Context) error {
	announced := false
	for _, one := range r.wired {
		before := r.history.of(one.name)
		var lines []string
		gains := false
		for _, name := range slices.Sorted(maps.Keys(one.settings.Types)) {
			lines = append(lines, name+"\t"+one.settings.Types[name])
			gains = gains || !slices.ContainsFunc(before, func(then store.Reported) bool { return deploymentOf(then).keys[name] != "" })
		}
		if !gains || len(before) == 0 || before[0].Settings.Types == "" { // only a service ignores types
			continue
		}
		report := store.Report{Consumer: before[0].Consumer, Clock: time.Now(), Settings: before[0].Settings}
		report.Settings.Types, report.Settings.Braking, announced = strings.Join(lines, "\n"), false, true
		_, _ = rand.Read(report.Process[:]) // never fails
		if err := r.db.store.ReportConsumer(ctx, report); err != nil {
			return within("database", err)
		}
	}
	if announced {
		pause(ctx, noticeWithin)
	}
	return nil
}

// peers knows the types that other deployments handle.
type peers struct {
	store roles // on connections of its own, since a message that is looked at in advance holds one

	mu     sync.Mutex // guards the rest, and is held while they are read
	readAt time.Time
	types  map[string][]string // by consumer
}

// mayHandle reports whether another deployment of a consumer has a handler for a type, or whether that is unknown.
func (p *peers) mayHandle(ctx context.Context, of *Settings, name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.Sub(p.readAt) >= noticeWithin {
		ctx, cancel := context.WithTimeout(ctx, noticeWithin)
		defer cancel()
		all, err := readHistory(ctx, p.store)
		if err != nil {
			return true
		}
		p.readAt, p.types = now, make(map[string][]string)
		for _, one := range all {
			for name := range deploymentOf(one).keys {
				if !slices.Contains(p.types[one.Consumer.Name], name) {
					p.types[one.Consumer.Name] = append(p.types[one.Consumer.Name], name)
				}
			}
		}
	}
	return slices.ContainsFunc(p.types[of.Name], func(theirs string) bool { return of.Types[theirs] == "" && resembles(name, theirs) })
}

// pause waits for a time, or until ctx ends.
func pause(ctx context.Context, length time.Duration) {
	select {
	case <-time.After(length):
	case <-ctx.Done():
	}
}
