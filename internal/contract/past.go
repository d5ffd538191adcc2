package contract

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Past is what a store knows when a consumer that its program has wired gets its first message of a topic.
type Past struct {
	Name, Topic string
	// Loop is the consumer's own record, and Contracts are those of all consumers of services.
	Loop      Loop
	Contracts map[string]*Contract
	// Read has the topics of all consumers, except those that this one has only observed.
	Read map[string][]string
	// HaveRun names those among them that have reported a message.
	HaveRun []string
	// Reported and Observed are the ways of the consumer's last report in each mode, or nil. Only an observer reports its key.
	Reported, Observed *Way
}

// Wired is such a consumer on a router.
type Wired struct {
	Way
	Consent Consent
	// Type is that of the message, if a processor of package cqrs has delivered it.
	Type string
	// Signs means that a service compares its keys.
	Signs bool
	// IsBeside reports whether its program has another consumer, or names it.
	IsBeside func(other string) bool
}

// IsNew reports whether the consumer has never had a message.
func (p Past) IsNew() bool { return len(p.Read[p.Name]) == 0 && p.Observed == nil }

func (p Past) own() *Contract {
	if own := p.Contracts[p.Name]; own != nil {
		return own
	}
	return new(Contract)
}

// lastWay returns how the consumer has last enforced, or nil. Reports stand in for what was not recorded.
func (p Past) lastWay() *Way {
	if way, _ := p.own().LastWay(p.Loop, p.Topic); way.Key != "" {
		return &way
	}
	return p.Reported
}

// formerReaders returns the other consumers that have read the topic, if this one has not.
func (p Past) formerReaders() []string {
	if slices.Contains(p.Read[p.Name], p.Topic) || slices.Contains(p.Read[p.Name], AnyTopic) {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.Read)), func(other string) bool { return !Covers(p.Read[other], p.Topic) })
}

// Refusal returns why the consumer would not find the claims of the topic's earlier messages, or nil. A way in which it has read before is
// the rollback of an accepted change.
func (p Past) Refusal(now Wired) error {
	var refusals []error
	refuse := func(change Change, format string, args ...any) {
		refusals = append(refusals, now.Consent.Refusal(change, fmt.Errorf(format, args...)))
	}
	was := p.lastWay()
	if len(p.Read[p.Name]) == 0 && p.Observed != nil {
		was = &Way{Key: p.Observed.Key, Leased: now.Leased} // both paths find an observer's claims
	} else if !Covers(p.Read[p.Name], p.Topic) { // consumers of several topics may share a name
		was = nil
	}
	if was != nil && !now.Signs && !slices.Contains(p.Loop.Ways, now.Way) {
		if was.Leased != now.Leased {
			refuse(Change{"leased", strconv.FormatBool(now.Leased)}, "changes between New and NewLeased, whose claims are separate. Earlier messages would be handled again if they return")
		}
		hasEnforced := len(p.Read[p.Name]) > 0 // the claims of an observer count only under its very key
		if change := was.KeyChange(now.Key); change != "" && (!hasEnforced || !was.isKeptBy(now.Key)) {
			refuse(Change{"keys", was.Key, now.Key}, "%s. If the keys differ, earlier messages are handled again if they return: set the Key that it had", change)
		}
	}
	for _, other := range p.formerReaders() {
		if (p.IsNew() || p.Loop.Whole) && slices.Contains(p.HaveRun, other) && !now.IsBeside(other) && p.mayHandle(other, now.Type) {
			refuse(Change{"rename", other, p.Topic}, "is new on the topic %q, which consumer %q has read, and this program lacks that one. If both are to run, set Beside: []string{%[2]q}. "+
				"If that was renamed, give it its name back: a new name has no claims, and handles earlier messages again", p.Topic, other)
		}
	}
	return errors.Join(refusals...)
}

// mayHandle is false if the contract of another consumer shows that it has never handled a type.
func (p Past) mayHandle(other, typ string) bool {
	signed := p.Contracts[other]
	return typ == "" || signed == nil || slices.ContainsFunc(signed.Deployments, func(d Deployment) bool { return len(d.Keys) == 0 || d.Handled()[typ] != "" })
}
