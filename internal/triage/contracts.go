package triage

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// Contracts are those of the consumers of services, by their names.
type Contracts map[string]*contract.Contract

// ContractsOf returns none if the store shows none, also for want of a table or a right. It leaves out one that is damaged, which
// the start of its service reports.
func ContractsOf(ctx context.Context, st *roles.Store) (Contracts, error) {
	rows, err := servicestate.ConsumerContracts(ctx, st.Contracts)
	all := make(Contracts, len(rows))
	for _, row := range rows {
		signed := new(contract.Contract)
		if json.Unmarshal(row.Terms, signed) == nil && signed.Last() != nil {
			all[row.Consumer] = signed
		}
	}
	return all, err
}

// Types returns those that the latest deployment of a consumer handles, sorted.
func (c Contracts) Types(consumer string) []string {
	if c[consumer] == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(c[consumer].Last().Types))
}

// HasVersions reports whether any deployment of a consumer has had versions for a type, or for any if that is empty.
func (c Contracts) HasVersions(consumer, typ string) bool {
	return c[consumer] != nil && slices.ContainsFunc(c[consumer].Deployments, func(one contract.Deployment) bool {
		for name, terms := range one.Types {
			if terms.Version.From != "" && (typ == "" || typ == name) {
				return true
			}
		}
		return false
	})
}

// TypeNamed returns the type of a consumer's message, given the name in its headers, or "" if that is not known. Metadata may hold
// anything, so only a name from the contract is returned.
func (c Contracts) TypeNamed(consumer, sent string) string {
	signed := c[consumer]
	if signed == nil {
		return ""
	}
	spellings := []string{sent}
	for _, name := range payload.NamesIn(map[string]string{"type": sent}) {
		spellings = append(spellings, name.Spellings...)
	}
	types := make(map[string]bool)
	for _, one := range slices.Backward(signed.Deployments) {
		for _, name := range slices.Sorted(maps.Keys(one.Types)) {
			if types[name] = true; slices.ContainsFunc(spellings, func(spelled string) bool { return slices.Contains(one.Types[name].Names, spelled) }) {
				return name
			}
		}
	}
	if only := slices.Collect(maps.Keys(types)); len(only) == 1 && sent == "" {
		return only[0]
	}
	return ""
}

// unhandledType finds the name in the reason of a message without a handler. The consumer has quoted it only if it is fit to be shown.
var unhandledType = regexp.MustCompile(`^(?:key: )?type (?:"([^"\\@]+)"|\(a name of ).* has no handler`)

// TypeOf returns the type of a letter's message, or "" if that is not known.
func (c Contracts) TypeOf(one store.Forecast) string {
	line, _, _ := strings.Cut(one.Letter.Reason, "\n")
	if found := unhandledType.FindStringSubmatch(line); found != nil {
		return found[1]
	}
	if FlawOf(one.Letter) == UnclearType {
		return ""
	}
	return c.TypeNamed(one.Letter.Consumer.Name, one.Type)
}

// TypeOfWhole is [Contracts.TypeOf] for a letter that was read with its payload, which may be an envelope that names the type.
func (c Contracts) TypeOfWhole(one store.Forecast, content []byte) string {
	known := c.TypeOf(one)
	for _, name := range payload.NamesInBody(content) {
		if one.Type = name.Spellings[0]; known == "" {
			known = c.TypeOf(one)
		}
	}
	return known
}

// TypesOf returns the known types of letters, sorted.
func (c Contracts) TypesOf(letters []store.Forecast) []string {
	type alike struct{ sent, reason string }
	asked, types := make(map[alike]bool), []string{}
	for _, one := range letters {
		key := alike{sent: one.Type}
		if FlawOf(one.Letter) != "" {
			key.reason = one.Letter.Reason
		}
		if !asked[key] {
			asked[key], types = true, append(types, c.TypeOf(one))
		}
	}
	slices.Sort(types)
	return slices.DeleteFunc(slices.Compact(types), func(name string) bool { return name == "" })
}
