package msgtype

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/msgtype/tags"
	"github.com/oncebox/oncebox/internal/payload"
)

// What a deployment says of itself in its consumer's contract.

// Terms returns what the deployment says of itself in its consumer's contract, and the Go types in their shapes.
func (d *Dispatcher) Terms() (contract.Terms, payload.Leaves) { return d.terms, d.leaves }

// completeTerms adds what the routes say.
func (d *Dispatcher) completeTerms() {
	d.terms.Keys, d.terms.Types = make(map[string]string), make(map[string]contract.Type)
	for _, r := range d.routes {
		for _, alias := range r.aliases {
			d.terms.Keys[alias] = contract.AliasOnly
		}
		d.terms.Keys[r.name], d.terms.Types[r.name] = keyOf(r.Type, d.settings.Key != nil), r.termsUnder(&d.settings)
	}
}

// KeepSpellings lets the consumer know a member that is spelled otherwise as it has before. The order of a key's parts and the
// fingerprint depend on that, and so do the terms.
func (d *Dispatcher) KeepSpellings(own *contract.Contract) {
	for _, r := range d.routes {
		if stored := own.Spellings(d.terms, r.name, r.plan); len(stored) > 0 {
			r.Type = r.respelled(stored)
		}
	}
	_ = d.shareOrder() // NewDispatcher has returned its error
	d.completeTerms()
}

// keyOf says how a type's key is made. With a Key in the settings, a Tenant still has entities of its own.
func keyOf(k *Type, own bool) string {
	if own {
		return contract.OwnKey + k.within()
	}
	return k.keyedBy
}

func (k *Type) within() string {
	if k.tenant == nil {
		return ""
	}
	return contract.ByTenant
}

// noteTerms records what a type's tags say.
func (k *Type) noteTerms(tagged tags.Type) {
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

// The sources that are functions of a [Description].
var (
	functionSame    = contract.Source{From: "Type.Same"}
	functionOrder   = contract.Source{From: "Type.Order"}
	functionVersion = contract.Source{From: "Type.Version"}
)

// termsUnder returns the terms of a type in a consumer whose program has left it these settings.
func (k *Type) termsUnder(set *Settings) contract.Type {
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
