package contract

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/internal/payload"
)

// How a key is made, beside the paths of tagged fields. Reports hold these texts too.
const (
	OwnKey      = "Settings.Key"
	FunctionKey = "Type.Key"
	CQRSKey     = "cqrs"
	AliasOnly   = "alias" // it is another name of a type
	ByTenant    = " within a Tenant"
	// OfCQRS and ByMarshaler stand for all types of a consumer of package cqrs, since a processor shows them only with their messages.
	OfCQRS      = "its messages"
	ByMarshaler = "each type"
)

const ownSource = "a Key of its own"

// source says where its keys come from.
func (t Terms) source() string {
	keys := slices.Collect(maps.Values(t.Keys))
	switch {
	case len(keys) == 0, slices.Contains(keys, OwnKey), slices.Contains(keys, OwnKey+ByTenant):
		return ownSource
	case slices.Contains(keys, CQRSKey):
		return "the types of a cqrs processor"
	}
	return "its types"
}

func (t Terms) hasKeysOf(other Terms) bool {
	return t.Leased == other.Leased && maps.Equal(t.Keys, other.Keys)
}

func (t Terms) hasType(name string) bool { return t.Keys[name] != "" && t.Keys[name] != AliasOnly }

// lacks returns the types of other that t does not have. An alias is not enough, since claims have the name.
func (t Terms) lacks(other Terms) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(other.Keys)), func(name string) bool { return t.hasType(name) || !other.hasType(name) })
}

// typesCalled returns the types that a message may mean by a name.
func (t Terms) typesCalled(alias string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.Types)), func(name string) bool { return !slices.Contains(t.Types[name].Names, alias) })
}

// miss is a change after which a deployment would not find the claims of earlier ones.
type miss struct {
	change Change
	cause  string
}

// movedNames returns the aliases, such as the name of a Go type, that have moved from one type to another.
func (c *Contract) movedNames(now Terms) (all []miss) {
	for _, alias := range slices.Sorted(maps.Keys(now.Handled())) {
		then, is := c.latest(func(t Terms) bool { return len(t.typesCalled(alias)) > 0 }), now.typesCalled(alias)
		called := alias
		if then == nil { // a handler of all types may have had it
			then, called = c.Last(), anyType
		}
		if was := then.typesCalled(called); len(was) > 0 && len(is) == 1 && !slices.Contains(was, is[0]) && !slices.Contains(now.Ignore, was[0]) {
			all = append(all, renaming(was[:1], is,
				fmt.Sprintf("has handled %q as %q, and now handles it as %q. A type's name is part of its keys: Describe it with its former Name", alias, was[0], is[0])))
		}
	}
	return all
}

// renaming is the miss of types that come in place of others.
func renaming(gone, added []string, cause string) miss {
	return miss{Change{"type", fmt.Sprintf("%q %q", gone, added)}, cause}
}

// missedClaims returns each change by which a deployment would not find the claims of the earlier ones.
func (c *Contract) missedClaims(start Start) (all []miss) {
	now, last := start.Terms, c.Last().Terms
	inRegion := c.Last().readsBeside(start)
	if here := c.latest(now.ReadsAs); inRegion && here != nil {
		last, inRegion = here.Terms, false
	}
	if now.Leased != last.Leased {
		all = append(all, miss{Change{"leased", strconv.FormatBool(now.Leased)}, "changes between Handle and HandleLeased, whose claims are separate"})
	}
	if now.source() != last.source() { // no type keeps its key then
		return append(all, miss{Change{"keys", string(encoded(last.Keys)), c.Last().OwnKey, string(encoded(now.Keys)), start.OwnKey},
			fmt.Sprintf("took its keys from %s, and now takes them from %s: Configure the Key and the Fingerprint that it had, or none if it had none",
				last.source(), now.source())})
	}
	for _, name := range slices.Sorted(maps.Keys(now.Keys)) {
		if then := c.latest(func(t Terms) bool { return t.hasType(name) }); then != nil && then.Keys[name] != now.Keys[name] && last.Keys[name] != now.Keys[name] {
			shown := name
			if name != OfCQRS && name != ByMarshaler {
				shown = strconv.Quote(name)
			}
			cause := fmt.Sprintf("the key of %s was %s, and now is %s", shown, then.Keys[name], now.Keys[name])
			if quotedPath.MatchString(then.Keys[name]) && quotedPath.MatchString(now.Keys[name]) {
				cause += " " + ifRenamed
			}
			all = append(all, miss{Change{"keys", name, then.Keys[name], now.Keys[name]}, cause})
		}
	}
	if now.source() == "its types" {
		all = append(all, c.movedNames(now)...)
	}
	gone := slices.DeleteFunc(now.lacks(last), func(name string) bool { return slices.Contains(now.Ignore, name) })
	switch added := last.lacks(now); {
	case len(gone) == 0 || len(added) == 0 || inRegion:
	case now.Keys[""] == CQRSKey && !slices.Contains(gone, ByMarshaler) && !slices.Contains(added, ByMarshaler):
		all = append(all, renaming(gone, added, fmt.Sprintf("has handled %q, and now handles %q instead. A type's name is part of its claims: "+
			"let the marshaler's GenerateName return the former one", gone, added)))
	case now.source() == "its types":
		all = append(all, renaming(gone, added, fmt.Sprintf("has handled %q, and now handles %q instead. A type's name is part of its keys: "+
			"if the type was renamed, Describe it with its former Name; if not, Configure the former in Ignore", gone, added)))
	}
	return slices.CompactFunc(all, func(a, b miss) bool { return slices.Equal(a.change, b.change) }) // several aliases may show one renaming
}

// FullNames returns for each name of a type those of its stated names that are more than a word, as [payload.FullName] writes them.
func (t Terms) FullNames() map[string][]string {
	handled, byType := t.Handled(), make(map[string][]string)
	for stated := range t.Keys {
		if full := payload.FullName(stated); full != "" && handled[stated] != "" {
			byType[handled[stated]] = append(byType[handled[stated]], full)
		}
	}
	all := make(map[string][]string, len(handled))
	for name, typ := range handled {
		all[name] = byType[typ]
	}
	return all
}

// typeWithFullName returns the type for which that full name is stated, or "".
func (t Terms) typeWithFullName(fullName string) string {
	for name, stated := range t.FullNames() {
		if slices.Contains(stated, fullName) {
			return t.Handled()[name]
		}
	}
	return ""
}

var quotedPath = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// PathsIn returns the paths of the tagged fields that a text of [Terms].Keys or a [Source] lists, in their order.
func PathsIn(text string) (paths []string) {
	for _, quoted := range quotedPath.FindAllString(text, -1) {
		path, _ := strconv.Unquote(quoted) // it was written so
		paths = append(paths, path)
	}
	return paths
}

// Spellings returns the paths under which the consumer has known the tagged fields of a type, by the paths that a start would
// give them. It has only those that differ. A start that has run before keeps its own.
func (c *Contract) Spellings(now Terms, name string, plan *payload.Plan) map[string]string {
	then := c.latest(func(t Terms) bool { return t.hasType(name) })
	if then == nil || c.Find(now) >= 0 || then.Reported && c.latest(now.hasKeysOf) != nil {
		return nil
	}
	stored, typ := make(map[string]string), then.Types[name]
	for _, path := range PathsIn(strings.Join([]string{then.Keys[name], typ.Same.From, typ.Order.From, typ.Version.From}, " ")) {
		if own := plan.StoredPath(path); own != path {
			stored[own] = path
		}
	}
	return stored
}
