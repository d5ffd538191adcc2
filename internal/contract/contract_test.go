package contract_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/testing/refusal"
)

type (
	start = contract.Start
	typ   = contract.Type
)

// changed returns the start of a consumer with the type Paid, after a change.
func changed(change func(*start, *typ)) start {
	s := start{HasRun: true, Terms: contract.Terms{Broker: "nats", Topic: "orders", Group: "billing", Keys: map[string]string{"Paid": `"id"`}}}
	paid := typ{Names: []string{"Paid"}, Entity: "Paid"}
	paid.Same.From, paid.Order.From, paid.Version.From = "Type.Same", `"account"`, contract.ByTime+`"at"`
	change(&s, &paid)
	s.Types = map[string]typ{"Paid": paid}
	return s
}

func first() start { return changed(func(*start, *typ) {}) }

func signed(all ...contract.Terms) *contract.Contract {
	c := new(contract.Contract)
	for _, one := range all {
		c.Sign(one)
	}
	return c
}

func TestCompare_RefusesWhatWouldLoseDoubleOrStrand(t *testing.T) {
	t.Parallel()
	for said, row := range map[string]struct {
		change func(*start, *typ)
		final  bool
	}{
		`the key of "Paid" was "id"`: {change: func(s *start, _ *typ) { s.Keys["Paid"] = `"ref"` }},
		`and now is alias`:           {change: func(s *start, _ *typ) { s.Keys = map[string]string{"Paid": contract.AliasOnly, "Settled": `"id"`} }},
		`now reads "ordres"`:         {change: func(s *start, _ *typ) { s.Topic = "ordres" }},
		`would never be retried`:     {func(s *start, _ *typ) { s.Topic, s.Waiting = "ordres", true }, true},
		`now reads from kafka`:       {change: func(s *start, _ *typ) { s.Broker = "kafka" }},
		`can't compute the former`:   {change: func(_ *start, p *typ) { p.Same.From = `"cents"` }},
		`"account" within a Tenant`:  {change: func(s *start, _ *typ) { s.Keys["Paid"], s.Waiting = `"id"`+contract.ByTenant, true }},
		`would pass those`:           {change: func(s *start, p *typ) { p.Order.From, s.Waiting = "", true }},
		`acked as stale`:             {func(_ *start, p *typ) { p.Version.From = contract.ByNumber + `"seq"` }, true},
		`under the name "Paid2"`:     {change: func(_ *start, p *typ) { p.Version.From, p.Entity = contract.ByNumber+`"seq"`, "Paid2" }},
	} {
		c, now := signed(first().Terms), changed(row.change)
		require.ErrorContains(t, errors.Join(c.Compare(now).Refusals...), said)
		now.Consent.Names = refusal.Names(errors.Join(c.Compare(now).Refusals...))
		require.Equal(t, row.final, len(c.Compare(now).Refusals) > 0, said)
		c.Sign(now.Terms)
		require.Empty(t, c.Compare(first()).Refusals, "a rollback starts")
	}
}

func TestCompare_RefusesAnotherGroupThatWouldMissClaims(t *testing.T) {
	t.Parallel()
	regrouped := changed(func(s *start, _ *typ) { s.Group = "billing-2" })
	require.Empty(t, signed(first().Terms).Compare(regrouped).Refusals)
	rekeyed := signed(changed(func(s *start, _ *typ) { s.Keys["Paid"] = `"ref"` }).Terms, first().Terms)
	renamed, ownKeys, formerRules := signed(first().Terms), signed(first().Terms), signed(first().Terms)
	renamed.Took, ownKeys.OwnKeys, formerRules.RulesAccepted = []string{contract.Move("invoicing", "Paid")}, []string{"a", "b"}, true
	for name, c := range map[string]*contract.Contract{"tags": rekeyed, "name": renamed, "Key": ownKeys, "rules": formerRules} {
		require.ErrorContains(t, errors.Join(c.Compare(regrouped).Refusals...), `had the Group "billing"`, name)
	}
}

func TestCompare_RefusesAnotherTopicThanAServiceHasReported(t *testing.T) {
	t.Parallel()
	c := new(contract.Contract)
	c.Adopt(contract.Reported("transactional", "sales", "Paid\t\"id\""), noon)
	require.ErrorContains(t, errors.Join(c.Compare(first()).Refusals...), `has read the topic "sales"`)
}

func TestCompare_NamesAChangeFromTagsByItsKey(t *testing.T) {
	t.Parallel()
	namesFor := func(key string) []string {
		now := changed(func(s *start, _ *typ) { s.Keys["Paid"], s.OwnKey = contract.OwnKey, key })
		return refusal.Names(errors.Join(signed(first().Terms).Compare(now).Refusals...))
	}
	require.NotEqual(t, namesFor(`JSONFields("id")`), namesFor(`JSONFields("ref")`))
}

func TestCompare_LetsHarmlessChangesStart(t *testing.T) {
	t.Parallel()
	for i, change := range []func(*start, *typ){
		func(s *start, _ *typ) { s.Waiting, s.Keys["Refunded"], s.Ignore = true, `"id"`, []string{"Shipped"} },
		func(s *start, _ *typ) { s.Topic, s.HasRun = "sales", false },
		func(s *start, _ *typ) { s.Broker = "" },
		func(_ *start, p *typ) { *p = typ{Names: p.Names} },
	} {
		require.Empty(t, signed(first().Terms).Compare(changed(change)).Refusals, i)
	}
}

func TestCompare_RemembersATypeThatADeploymentInBetweenLacked(t *testing.T) {
	t.Parallel()
	refunds := func(key string) start { return changed(func(s *start, _ *typ) { s.Keys["Refunded"] = key }) }
	require.ErrorContains(t, errors.Join(signed(refunds("a").Terms, first().Terms).Compare(refunds("b")).Refusals...), "was a, and now is b")
}

func TestCompare_HoldsANewTypeAgainstThoseThatAreGone(t *testing.T) {
	t.Parallel()
	with := func(name, goName, version string) start {
		s := first()
		s.Keys[name], s.Types[name] = `"id"`, typ{Names: []string{name, goName}, Entity: "account", Version: contract.Source{From: version}}
		return s
	}
	c := signed(with("Frozen", "main.Frozen", "seq").Terms, first().Terms)
	require.ErrorContains(t, errors.Join(c.Compare(with("Locked", "main.Frozen", "seq")).Refusals...), "its former Name")
	require.ErrorContains(t, errors.Join(c.Compare(with("Locked", "main.Locked", "millis")).Refusals...), "acked as stale")
	alike := c.Compare(with("Locked", "main.Locked", "seq"))
	require.ErrorContains(t, errors.Join(alike.Refusals...), "If it was renamed")
	require.NotContains(t, errors.Join(alike.Refusals...).Error(), "acked as stale", "its versions count alike")

	unused := with("Locked", "main.Locked", "seq")
	unused.HasRun = false
	require.Empty(t, c.Compare(unused).Refusals, "the former type has no claims")
}

func TestEncode_KeepsItsFormatAndItsNewestDeployments(t *testing.T) {
	t.Parallel()
	c := signed(first().Terms)
	require.JSONEq(t, `{"deployments": [{"broker": "nats", "topic": "orders", "group": "billing", "keys": {"Paid": "\"id\""}, "started": 1, "types": {"Paid":
		{"names": ["Paid"], "same": {"from": "Type.Same"}, "order": {"from": "\"account\""}, "version": {"from": "the time \"at\""}, "entity": "Paid"}}}]}`, string(c.Encode(1000)))
	for i := range 100 {
		c.Sign(contract.Terms{Group: fmt.Sprint(i)})
	}
	c.Sign(first().Terms)
	var read contract.Contract
	require.LessOrEqual(t, len(c.Encode(1000)), 1000)
	require.NoError(t, json.Unmarshal(c.Encode(1000), &read))
	require.True(t, read.IsLast(first().Terms))
	require.Positive(t, read.Find(contract.Terms{Group: "99"}))
}
