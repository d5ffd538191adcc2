//go:build ignore

package msgtype

import (
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/internal/tags"
)

// What a deployment says of itself in its consumer's contract.

// termsOf returns the terms of a consumer with these routes. A handler of undecoded messages has none.
func (c *core) termsOf(sub *subscriber, set *Settings, routes []*route) contract.Terms {
	terms := contract.Terms{
		Broker: nameOf(c.config.Broker), Topic: sub.topic, Group: set.Group, Leased: sub.recovery != nil, Keys: set.Types,
		Ignore: slices.Compact(slices.Sorted(slices.Values(set.Ignore))), Types: make(map[string]contract.Type),
	}
	if len(routes) > 0 {
		terms.Keys = make(map[string]string)
	}
	for _, r := range routes {
		for _, alias := range r.aliases {
			terms.Keys[alias] = contract.AliasOnly
		}
		terms.Keys[r.name], terms.Types[r.name] = keyOf(r.kind, set.Key != nil), r.termsUnder(set)
	}
	return terms
}

// nameOf returns the name of a broker's package, or "" if that does not say which server it is.
func nameOf(of broker.Broker) string {
	if of == nil {
		return ""
	}
	parent, name := path.Split(base(reflect.TypeOf(of)).PkgPath())
	if path.Clean(parent) != reflect.TypeFor[broker.Service]().PkgPath() || name == "pubsub" {
		return ""
	}
	return name
}

// keyOf says how a type's key is made. With a Key in the settings, a Tenant still has entities of its own.
func keyOf(k *kind, own bool) string {
	if own {
		return contract.OwnKey + k.within()
	}
	return k.keyedBy
}

func (k *kind) within() string {
	if k.tenant == nil {
		return ""
	}
	return contract.ByTenant
}

// cqrsTerms returns the terms of a consumer of package cqrs, as far as one of its types shows them. Its claims have the
// marshaler's name of a type. It defers nothing, so neither a new fingerprint nor a new order strands a message.
func cqrsTerms(k *kind, as called, set *Settings) contract.Terms {
	own := set.Key != nil
	keys := map[string]string{"": contract.CQRSKey, contract.OfCQRS: "that of its type" + k.within()}
	if own {
		keys = map[string]string{"": contract.OwnKey, contract.OfCQRS: keyOf(k, own)}
	}
	switch {
	case !as.group && !own:
		keys[as.typ] = k.keyedBy
	case as.typ == k.of.String():
		keys[contract.ByMarshaler] = "made with the name of its package"
	case as.typ == k.of.Name():
		keys[contract.ByMarshaler] = "made without the name of its package, by the marshaler's GenerateName"
	}
	whole := k.termsUnder(set)
	typ := contract.Type{Names: []string{as.typ}, Version: whole.Version, Entity: whole.Entity}
	if as.group {
		typ.Key = keyOf(k, own)
	}
	return contract.Terms{Keys: keys, Types: map[string]contract.Type{as.typ: typ}}
}

// noteTerms records what a type's tags say.
func (k *kind) noteTerms(tagged tags.Type) {
	k.keyedBy, k.leaves = listed(tagged.Key), payload.NewLeaves()
	k.terms.Same = contract.Source{From: listed(tagged.Same), Shape: k.leaves.ShapeOf(k.of, "same", tagged.Same)}
	k.terms.Order = contract.Source{From: listed(tagged.Order), Shape: k.leaves.ShapeOf(k.of, "order", tagged.Order)}
	for _, field := range tagged.Version {
		unit := contract.ByNumber
		if field.Of == reflect.TypeFor[time.Time]() {
			unit = contract.ByTime
		}
		k.terms.Version.From, k.terms.Entity = unit+strconv.Quote(field.Stored)+" of "+listed(tagged.Order), tagged.Entity
	}
}

func listed(fields []tags.Field) string {
	paths := make([]string, len(fields))
	for i, field := range fields {
		paths[i] = strconv.Quote(field.Stored)
	}
	return strings.Join(paths, ",")
}

// The sources that are functions of a [Type].
var (
	functionSame    = contract.Source{From: "Type.Same"}
	functionOrder   = contract.Source{From: "Type.Order"}
	functionVersion = contract.Source{From: "Type.Version"}
)

// termsUnder returns the terms of a type in a consumer whose program has left it these settings.
func (k *kind) termsUnder(set *Settings) contract.Type {
	terms, private := k.terms, k.ownDecode != nil || k.generated || k.plan.DecodesItself()
	terms.Names = slices.Compact(slices.Sorted(slices.Values(k.names())))
	terms.Same.Private, terms.Order.Private = private, private || k.tenant != nil
	if terms.Entity == "" && k.version != nil && terms.Version != functionVersion {
		terms.Entity = k.name
	}
	if set.Fingerprint != nil {
		terms.Same = contract.Source{From: "Settings.Fingerprint"}
	}
	if set.Defer.OrderingKey != nil {
		terms.Order = contract.Source{From: "Defer.OrderingKey"}
	}
	if set.Version != nil {
		terms.Version, terms.Entity = contract.Source{From: "Settings.Version"}, ""
	}
	return terms
}
