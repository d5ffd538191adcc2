package search

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/stored/typedkey"
)

// candidate is a key that a consumer may have made of the text, for a type. That is empty if the key has none.
type candidate struct {
	typ string
	key dedup.Key
}

// plan is how one consumer is searched.
type plan struct {
	keys []candidate
	// fields are the paths of the JSON fields that are whole keys.
	fields []string
	typed  bool
	// doubts name the types that can't be searched. guesses say why keys may be wrong, which matters only if none is found.
	doubts, guesses []string
}

const ownKeys = "the program makes its keys, which may differ from this text or have a scope"

// planFor returns the keys that any of a consumer's deployments makes of a text. It follows the key of package msgtype.
func planFor(deployments []contract.Terms, asked dedup.Key) (p plan) {
	for _, terms := range deployments {
		if len(terms.Keys) == 0 {
			p.guess(candidate{key: asked}, ownKeys)
		}
		for _, typ := range slices.Sorted(maps.Keys(terms.Keys)) {
			p.add(typ, terms.Keys[typ], asked)
		}
		for _, typ := range slices.Sorted(maps.Keys(terms.Types)) {
			if terms.Types[typ].Key != "" {
				p.addInGroup(typ, asked, typedkey.InService(typ, asked.ID), typedkey.OfTenant(asked.Scope, typ, asked.ID))
			}
		}
	}
	if len(deployments) == 0 { // a saga, or a consumer that has not reported
		p.guess(candidate{key: asked}, ownKeys)
	}
	return p
}

func (p *plan) guess(one candidate, why string) {
	p.keys, p.guesses = append(p.keys, one), once(p.guesses, why)
}

func once(all []string, text string) []string {
	if slices.Contains(all, text) {
		return all
	}
	return append(all, text)
}

// add adds the keys of one type. made is as in [contract.Terms].Keys.
func (p *plan) add(typ, made string, asked dedup.Key) {
	made, hasTenant := strings.CutSuffix(made, contract.ByTenant)
	fields := contract.PathsIn(made)
	switch {
	case made == contract.AliasOnly:
		return
	case len(fields) == 0 && made != contract.FunctionKey:
		p.guess(candidate{key: asked}, ownKeys)
		return
	}
	p.typed = true
	if len(fields) == 1 {
		p.fields = once(p.fields, fields[0])
	}
	ids := spellingsOf(asked.ID)
	switch parts := partsOf(asked.ID); {
	case made == contract.FunctionKey:
		p.guesses = once(p.guesses, fmt.Sprintf("a function makes the key of %s, which may differ from this text", typ))
	case len(fields) > 1 && len(parts) == len(fields):
		ids = append(ids, dedup.JoinParts(parts...))
		p.guesses = once(p.guesses, fmt.Sprintf("the key of %s was taken as %s, in that order", typ, strings.Join(fields, " ")))
	case len(fields) > 1:
		p.doubts = once(p.doubts, fmt.Sprintf("the key of %s has several parts; give them with spaces or commas between: %s", typ, strings.Join(fields, " ")))
	}
	if hasTenant && asked.Scope == dedup.Global {
		p.doubts = once(p.doubts, fmt.Sprintf("the key of %s needs its tenant as the scope", typ))
	}
	for _, id := range ids {
		key := typedkey.InService(typ, id)
		if hasTenant {
			key = typedkey.OfTenant(asked.Scope, typ, id)
		}
		p.keys = append(p.keys, candidate{typ, key})
	}
}

// addInGroup adds the keys that an event may have in a group of package cqrs, whose consumer counts as one with keys of its own.
func (p *plan) addInGroup(typ string, keys ...dedup.Key) {
	for _, key := range keys {
		if canonical, err := key.Canonical(); err == nil {
			p.keys = append(p.keys, candidate{typ, typedkey.InGroup(typ, canonical)})
		}
	}
}

// partsOf splits at commas, or else at spaces.
func partsOf(text string) []string {
	if !strings.Contains(text, ",") {
		return strings.Fields(text)
	}
	parts := strings.Split(text, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// bare matches a text as a ticket may have it: behind a #, and if it is a number, with needless zeros.
var bare = regexp.MustCompile(`^#? *(?:0*(\d+)(?:\.0+)?|(.+))$`)

// otherSpellings returns what a person may have meant by a text.
func otherSpellings(text string) []string {
	plain := strings.Trim(text, "\"'`“”„‘’«»")
	if unquoted := ""; json.Unmarshal([]byte(text), &unquoted) == nil { // as jq prints it
		plain = unquoted
	}
	all := []string{plain, norm.NFC.String(plain), norm.NFD.String(plain)}
	plain = bare.ReplaceAllString(plain, "$1$2")
	all = append(all, plain, strings.ToLower(plain), strings.ToUpper(plain))
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(one string) bool { return one == text || one == "" })
}

var uuid = regexp.MustCompile(`^\{?([[:xdigit:]]{8})-?([[:xdigit:]]{4})-?([[:xdigit:]]{4})-?([[:xdigit:]]{4})-?([[:xdigit:]]{12})\}?$`)

// spellingsOf adds the form in which a field of the type UUID writes one.
func spellingsOf(text string) []string {
	if usual := strings.ToLower(uuid.ReplaceAllString(text, "$1-$2-$3-$4-$5")); uuid.MatchString(text) && usual != text {
		return []string{text, usual}
	}
	return []string{text}
}
