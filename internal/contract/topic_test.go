package contract_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/testing/refusal"
)

// handling returns the terms of a consumer of "orders". Without types it takes every message.
func handling(group string, types ...string) contract.Terms {
	terms := contract.Terms{Topic: "orders", Group: group, Keys: map[string]string{}, Types: map[string]typ{}}
	for _, name := range types {
		terms.Keys[name], terms.Types[name] = `"id"`, typ{Names: []string{name}}
	}
	return terms
}

// scene is a start of "refunds" with the type Returned, beside "billing", which is up and has had Placed and Returned.
type scene struct {
	name    string
	own     *contract.Contract
	now     start
	billing contract.Neighbour
	others  []contract.Neighbour
}

func (s *scene) stop() { s.billing.Stop(s.billing.Last().Terms, noon) }

func (s *scene) dropInService() { s.billing.Next = new(handling("billing", "Placed")) }

// succeed stops billing, and gives the service another consumer of its types.
func (s *scene) succeed() *contract.Neighbour {
	s.stop()
	terms := handling("invoicing", "Placed", "Returned")
	s.others = []contract.Neighbour{{Contract: running(terms), Name: "invoicing", Next: &terms}}
	return &s.others[0]
}

func (s *scene) verdict() (v contract.Verdict) {
	s.own.CompareTopic(&v, s.name, s.now, append(s.others, s.billing))
	return v
}

func newScene() *scene {
	s := &scene{name: "refunds", own: new(contract.Contract), now: start{At: noon, Terms: handling("refunds", "Returned")}}
	s.billing = contract.Neighbour{Contract: running(handling("billing", "Placed", "Returned")), Name: "billing", HasRun: true}
	s.billing.Note("Placed", "Returned")
	return s
}

func TestCompareTopic_RefusesATypeThatComesToOtherClaims(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scene){
		"in one service":          (*scene).dropInService,
		"to an existing consumer": func(s *scene) { s.dropInService(); s.own = running(handling("refunds", "Canceled")) },
		"to a raw handler":        func(s *scene) { s.dropInService(); s.now.Terms = handling("refunds") },
		"from a raw handler":      func(s *scene) { s.dropInService(); s.billing.Contract = running(handling("billing")) },
		"in two steps":            func(s *scene) { s.stop(); s.billing.Sign(handling("billing", "Placed")).See(noon) },
		"under an alias": func(s *scene) {
			s.dropInService()
			s.now.Terms = handling("refunds", "Refunded")
			s.now.Keys["Returned"], s.now.Types["Refunded"] = contract.AliasOnly, typ{Names: []string{"Refunded", "Returned"}}
		},
		"while the other moves to another topic": func(s *scene) {
			s.billing.Next = new(handling("billing", "Placed", "Returned"))
			s.billing.Next.Topic = "sales"
		},
		"by a rename":               (*scene).stop,
		"by a rename after a crash": func(s *scene) { s.now.At = noon.Add(time.Hour) },
		"by a merge in a rollout": func(s *scene) {
			s.own, s.billing.Last().With = running(handling("refunds", "Canceled")), []string{"refunds"}
		},
		"with the group of a running one": func(s *scene) { s.now.Group = "billing" },
		"from one of an earlier release":  func(s *scene) { s.dropInService(); s.billing.Since, s.billing.Had = time.Time{}, []string{"Placed"} },
		"as messages without a type": func(s *scene) {
			s.billing.Contract = running(handling("billing", "Placed"))
			s.billing.Note("Placed", contract.Nameless)
			s.stop()
		},
	} {
		s := newScene()
		change(s)
		require.Len(t, s.verdict().Refusals, 1, name)
		s.now.Consent.Names = refusal.Names(s.verdict().Refusals[0])
		require.Empty(t, s.verdict().Refusals, name)
		require.Len(t, s.verdict().Warnings, 1, name)
		if s.now.Group == "billing" {
			s.stop()
		}
		s.now.Group = "another"
		require.Len(t, s.verdict().Refusals, 1, "%s: the name is for its Group, since a new one reads the topic again", name)
	}
}

func TestCompareTopic_LetsStartWhatDoesNoHarm(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scene){
		"a second reaction in the service":     func(s *scene) { s.billing.Next = new(handling("billing", "Placed", "Returned")) },
		"one in another service":               func(s *scene) { s.now.Beside = []string{"billing"} },
		"a type that has had no message":       func(s *scene) { s.dropInService(); s.billing.Had = []string{"Placed"} },
		"another topic":                        func(s *scene) { s.dropInService(); s.now.Topic = "returns" },
		"a type that it has already":           func(s *scene) { s.dropInService(); s.own = running(handling("refunds", "Returned", "Canceled")) },
		"a rollback":                           func(s *scene) { s.dropInService(); s.own = running(s.now.Terms, handling("refunds", "Canceled")) },
		"one that skips what another has read": func(s *scene) { s.stop(); s.now.Skips = true },
		"one beside a service that is down":    func(s *scene) { s.stop(); s.now.Beside = []string{"billing"} },
		"a new type beside a service that is down": func(s *scene) {
			s.stop()
			s.own, s.now.Beside = running(handling("refunds", "Canceled")), []string{"billing"}
		},
		"the type of one that a rebuild has replaced": func(s *scene) { s.succeed().Rebuilt = []string{"billing"} },
		"the type of one that was renamed before":     func(s *scene) { s.succeed().Took = []string{contract.Move("billing", "Returned")} },
	} {
		s := newScene()
		change(s)
		require.Empty(t, s.verdict().Refusals, name)
	}
}

func TestCompareTopic_BesideAllowsNothingElse(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scene){
		"a move in one service":   (*scene).dropInService,
		"a move in two steps":     func(s *scene) { s.stop(); s.billing.Sign(handling("billing", "Placed")).See(noon) },
		"the other's group":       func(s *scene) { s.now.Group = "billing" },
		"a rename of a third one": func(s *scene) { s.stop(); s.billing.Name = "paying" },
		"a rename of a young third one": func(s *scene) {
			s.stop()
			older := running(handling("billing", "Returned"))
			s.billing.Name, older.Since = "paying", noon.Add(-time.Hour)
			s.others = []contract.Neighbour{{Contract: older, Name: "billing"}}
		},
		"a rename in a service that keeps another consumer": func(s *scene) {
			s.stop()
			s.billing.Last().With = []string{"mailing"}
			s.others = []contract.Neighbour{{Contract: new(contract.Contract), Name: "mailing", Next: new(handling("mailing", "Canceled"))}}
		},
	} {
		s := newScene()
		s.now.Beside = []string{"billing"}
		change(s)
		require.Len(t, s.verdict().Refusals, 1, name)
		require.NotContains(t, s.verdict().Refusals[0].Error(), `Beside: []string{"billing"}`, name)
	}
}

func TestCompareTopic_RefusesANewConsumerWhateverItsName(t *testing.T) {
	t.Parallel()
	for _, names := range [][2]string{{"billing", "biling"}, {"billing", "shipping"}, {"billing-v1", "billing-v2"}, {"cache-7d9f8-xk2pq", "cache-5c6b4-mm9zt"}} {
		for state, change := range map[string]func(*scene){
			"runs":                      func(*scene) {},
			"runs, and has had nothing": func(s *scene) { s.billing.Had, s.billing.HasRun = nil, false },
			"has stopped":               (*scene).stop,
			"is retired":                func(s *scene) { s.billing.Retire(noon) },
		} {
			s := newScene()
			s.billing.Name, s.name = names[0], names[1]
			change(s)
			require.Len(t, s.verdict().Refusals, 1, "%s while the former %s", names, state)
			require.ErrorContains(t, s.verdict().Refusals[0], "Beside", state)
			s.now.Beside = names[:1]
			require.Empty(t, s.verdict().Refusals, "%s beside one that %s", names, state)
		}
	}
}

func TestCompareTopic_RefusesStartNowBesideOneThatRuns(t *testing.T) {
	t.Parallel()
	s := newScene()
	s.now.Skips = true
	require.Len(t, s.verdict().Refusals, 1, "both would handle each new message")
}
