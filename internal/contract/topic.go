package contract

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Claims belong to one consumer. So a type that leaves one consumer of a topic for another comes to claims that know none of
// its messages. A second consumer that handles the type beside the first is meant to handle them too.

// Neighbour is another consumer of the same store.
type Neighbour struct {
	*Contract
	Name string
	// HasRun means that it has reported a message.
	HasRun bool
	// Next has the terms with which the same service starts it; nil if that service lacks it.
	Next *Terms
	// Rebuilt names the consumers of which it is a rebuild.
	Rebuilt []string
	// Guessed has the full name that a guess has led to each of its types.
	Guessed map[string]string

	// replaced means that it has last run with a consumer of the service that starts.
	replaced bool
}

// CompareTopic holds the types that a start gains against the other consumers of its topic, and adds what it finds to v.
func (c *Contract) CompareTopic(v *Verdict, name string, now Start, all []Neighbour) {
	returning := now.Returning || c.Find(now.Terms) >= 0
	for _, other := range all {
		now := now
		if overlapping := other.latest(now.overlaps); overlapping != nil && len(c.Deployments) == 0 && other.latest(now.ReadsAs) == nil {
			now.Topic = overlapping.Topic
		}
		if other.latest(now.ReadsAs) == nil {
			continue
		}
		other.replaced = slices.ContainsFunc(other.Last().With, func(with string) bool {
			return with == name || slices.ContainsFunc(all, func(one Neighbour) bool { return one.Name == with && one.Next != nil })
		})
		gained := slices.DeleteFunc(other.shares(now.Terms), func(typ shared) bool {
			return c.keeps(typ.as, now.Terms, now.At) || other.hasSuccessor(typ, now, all)
		})
		if len(gained) == 0 {
			continue
		}
		var moved []shared
		for _, typ := range gained {
			if !other.hasLeft(typ, now) {
				continue
			}
			v.Took = append(v.Took, Move(other.Name, typ.theirs))
			if hadMessages := typ.theirs == anyType && other.HasRun || other.mayHaveHad(typ.theirs, other.HasRun); hadMessages && !slices.Contains(moved, typ) {
				moved = append(moved, typ)
			}
		}
		mayRunOn := func(typ shared) bool {
			return other.Next == nil && other.Retired.IsZero() && other.keeps(typ.theirs, now.Terms, now.At)
		}
		switch isNew := len(c.Deployments) == 0 && mayRunOn(gained[0]); {
		case isNew && (len(moved) > 0 || !other.isBeside(now)):
			repeats := len(moved) > 0 || other.HasRun || other.IsUp(now.At)
			v.Object(now, returning || !repeats || now.Skips && !other.IsUp(now.At), Change{"rename", other.Name, now.Group},
				"is new, and has the topic and types of consumer %q, which this service lacks.%s If that was renamed, give it its name back: "+
					"a new name has no claims, and handles again all that the topic holds. If it is meant to, Configure Rebuilds", other.Name, other.howToRunBeside(now))
		default:
			for _, typ := range moved {
				var otherWay string
				if mayRunOn(typ) || !other.Retired.IsZero() {
					otherWay = other.howToRunBeside(now)
				}
				v.Object(now, returning || now.Skips, Change{"takeover", other.Name, typ.theirs, typ.as, now.Group},
					"takes over %s from consumer %q, whose claims it does not get.%s Messages that the topic still holds, or that "+
						"return, would be handled again: leave the type with %[2]q, or first give this consumer a topic of its own", typ, other.Name, otherWay)
			}
		}
	}
}

// overlaps reports whether two consumers of NATS have subjects that match the same message.
func (t Terms) overlaps(other Terms) bool {
	if t.Broker != "nats" || other.Broker != t.Broker {
		return false
	}
	ours, theirs := strings.Split(t.Topic, "."), strings.Split(other.Topic, ".")
	for i := range min(len(ours), len(theirs)) {
		if ours[i] == ">" || theirs[i] == ">" {
			return true
		}
		if ours[i] != theirs[i] && ours[i] != "*" && theirs[i] != "*" {
			return false
		}
	}
	return len(ours) == len(theirs)
}

// isBeside reports whether a start says that it runs beside a neighbour, and may be right. Two consumers of one group would each get only
// some messages.
func (n Neighbour) isBeside(now Start) bool {
	return slices.Contains(now.Beside, n.Name) && !n.hasGroupOf(now) && !n.replaced
}

func (n Neighbour) hasGroupOf(now Start) bool { return now.Group != "" && now.Group == n.Last().Group }

// howToRunBeside returns a sentence for a refusal, with a space before it.
func (n Neighbour) howToRunBeside(now Start) string {
	switch {
	case n.hasGroupOf(now):
		return " If both are to run, each needs a Group of its own."
	case n.isBeside(now), n.replaced:
		return ""
	}
	return fmt.Sprintf(" If both are to run, Configure Beside: []string{%q}.", n.Name)
}

// hasSuccessor reports whether a type has passed from a neighbour to a third consumer, which goes on handling it. A start is held
// against that one instead.
func (n Neighbour) hasSuccessor(typ shared, now Start, all []Neighbour) bool {
	if n.Next != nil && n.Next.takes(typ.theirs, now.Terms) {
		return false
	}
	return slices.ContainsFunc(all, func(third Neighbour) bool {
		switch {
		case !slices.Contains(third.Rebuilt, n.Name) && !slices.Contains(third.Took, Move(n.Name, typ.theirs)):
			return false
		case third.Next != nil:
			return third.Next.takes(typ.as, now.Terms)
		}
		return slices.ContainsFunc(third.Deployments, func(d Deployment) bool { return d.IsUp(now.At) && d.takes(typ.as, now.Terms) })
	})
}

// Move names a type that has left a consumer.
func Move(from, typ string) string { return from + "\t" + typ }

// anyType stands for the types of a consumer that takes every message as it came. As an alias, it stands for all that have no handler.
const anyType = "*"

// shared is a type of a neighbour, with the name that it has for a start.
type shared struct {
	theirs, as string
	// isGivenUp means that the neighbour's next deployment lacks the name by which both know the type.
	isGivenUp bool
}

func (s shared) String() string {
	if s.theirs == anyType {
		return "its messages"
	}
	return `the type "` + s.theirs + `"`
}

// shares returns the types of all deployments on a topic whose messages a start would handle.
func (n Neighbour) shares(now Terms) (all []shared) {
	ours := now.Handled()
	for _, d := range n.Deployments {
		isLast, theirs := d.Started == n.Last().Started, d.Handled()
		switch {
		case !d.ReadsAs(now):
			continue
		case len(d.Keys) == 0 && isLast && len(now.Keys) == 0:
			all = append(all, shared{theirs: anyType, as: anyType})
		case isLast && (len(d.Keys) == 0 || theirs[anyType] != ""):
			for _, typ := range slices.Sorted(maps.Keys(now.Types)) {
				all = append(all, shared{theirs: cmp.Or(theirs[anyType], anyType), as: typ})
			}
		}
		for _, name := range slices.Sorted(maps.Keys(theirs)) {
			switch sole := slices.Collect(maps.Keys(now.Types)); {
			case ours[name] != "" && (d.Keys[name] != "" || now.Keys[name] != ""): // the names of Go types alone say little
				isGivenUp := isLast && n.Next != nil && !n.Next.takes(name, now) && !n.Next.takes(anyType, now)
				all = append(all, shared{theirs[name], ours[name], isGivenUp})
			case !isLast:
			case len(now.Keys) == 0 || ours[anyType] != "":
				all = append(all, shared{theirs: theirs[name], as: cmp.Or(ours[anyType], anyType)})
			case now.typeWithFullName(n.Guessed[name]) != "":
				all = append(all, shared{theirs: name, as: now.typeWithFullName(n.Guessed[name])})
			case len(sole) == 1 && len(d.Types) == 1 && slices.Contains(n.Had, Nameless):
				all = append(all, shared{theirs: theirs[name], as: sole[0]})
			}
		}
	}
	return all
}

// takes reports whether a deployment handles a type on a topic. One that is known only from a report may name no topic.
func (t Terms) takes(typ string, on Terms) bool {
	return (t.ReadsAs(on) || t.Topic == "") && (len(t.Keys) == 0 || t.Handled()[typ] != "")
}

// keeps reports whether the consumer's last deployment on a topic handles a type, or one that is up.
func (c *Contract) keeps(typ string, on Terms, now time.Time) bool {
	last := c.latest(func(t Terms) bool { return t.ReadsAs(on) || t.Topic == "" })
	if last != nil && last.Started != c.Last().Started && last.hasEnded(now) { // it has moved to another topic
		return false
	}
	return last != nil && last.takes(typ, on) || slices.ContainsFunc(c.Deployments, func(d Deployment) bool { return d.IsUp(now) && d.takes(typ, on) })
}

// hasLeft reports whether a neighbour no longer handles a type once the service of a start runs.
func (n Neighbour) hasLeft(typ shared, now Start) bool {
	switch {
	case typ.isGivenUp:
		return true
	case n.Next != nil && typ.theirs == anyType:
		return !n.Next.takes(typ.as, now.Terms)
	case n.Next != nil:
		return !n.Next.takes(typ.theirs, now.Terms)
	case !n.keeps(typ.theirs, now.Terms, now.At):
		return true
	case n.isBeside(now):
		return false
	}
	ended := !slices.ContainsFunc(n.Deployments, func(d Deployment) bool { return !d.Reported && !d.hasEnded(now.At) }) && n.IsSigned()
	return ended || n.replaced
}
