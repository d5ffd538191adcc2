package chapters

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup/provider"
)

const paymentsPage = "04-payments-and-sagas"

func providersSection(plan design.Plan) (document.Section, bool) {
	called := calledBy(plan)
	if len(called) == 0 {
		return document.Section{}, false
	}
	table := document.Table{Columns: []string{"Provider", "Remembers a key for", "Retried for at most", "A retry returns", "Source"}}
	var profiles []provider.Profile
	var others []call
	for _, one := range called {
		profile, known := design.Profile(one.name)
		if !known {
			others = append(others, one)
			continue
		}
		profiles = append(profiles, profile)
		table.Rows = append(table.Rows, document.Row{From: one.from, Cells: []document.Text{
			plain(api(profile)), memory(profile), one.tries(), replays[profile.Replay], source(profile),
		}})
	}
	if len(profiles) == 0 {
		return document.Section{
			ID: "providers", Title: "Other services", Page: paymentsPage, Blocks: []document.Block{unasked(plan, others)},
			Summary: "The services that are called, and what to ask their owners",
		}, true
	}
	section := document.Section{
		ID: "providers", Title: "Payment providers", Page: paymentsPage,
		Summary: "How long each provider recognises a repeated call, and what it does then",
		Blocks: general(plan, document.Paragraph{Text: document.Textf(
			"A charge can’t be rolled back. An idempotency key prevents a second charge until the provider forgets the key.")}),
	}
	section.Blocks = append(append(section.Blocks, table), general(plan, document.Paragraph{Text: document.Textf(
		"**The provider key is derived from the intent’s key,** and is stored before the first call. Every attempt, on any machine, uses the stored key.")})...)
	if !elsewhere(plan) {
		section.Blocks = append(section.Blocks, carried(plan))
	}
	section.Blocks = append(section.Blocks, general(plan, document.Paragraph{Text: document.Textf(
		"**An answer that reports an earlier call is a success:** the payment exists, and is recorded. " +
			"Later duplicates get the recorded answer, without a call to the provider.")})...)
	if happens(plan, divergence) {
		section.Blocks = append(section.Blocks, document.Paragraph{Text: document.Textf(
			"**To verify that our records match the provider’s,** compare them with its list of payments%s.", howTo(plan, divergence))})
	}
	if notes := particular(profiles); len(notes) > 0 {
		section.Blocks = append(section.Blocks, document.List{Items: notes})
	}
	section.Blocks = append(section.Blocks, forgotten(plan)...)
	if len(others) > 0 {
		section.Blocks = append(section.Blocks, unasked(plan, others))
	}
	return section, true
}

// unasked describes the called services that have no provider profile, such as a mail service.
func unasked(plan design.Plan, others []call) document.Paragraph {
	var names []document.Text
	var from []document.Source
	callers := those(plan, func(a design.Action) bool {
		return slices.ContainsFunc(a.Calls, func(one design.Fact[string]) bool { return one.Is == design.AnotherService })
	})
	for _, one := range others {
		name := plain(one.name)
		if one.name == design.AnotherService {
			name = document.Textf("those that %s %s, at addresses known only at run time", called(callers), verb(len(callers), "calls", "call"))
		}
		names, from = append(names, name), append(from, one.from...)
	}
	text := document.Textf("**It is unknown whether these services recognise a repeated call:** %s. Find out whether they accept an idempotency key, and how long they remember it. "+
		"Until then, it is safest to let an operator decide after a crash. If a duplicate is harmless, as most mails are, allow retries", all(names))
	if !elsewhere(plan) {
		text = append(text, document.Textf(" (`consumer.SafeToRepeat`)")...)
	}
	return document.Paragraph{Text: append(text, plain(".")...), From: from}
}

// carried explains how calls get their provider keys.
func carried(plan design.Plan) document.Paragraph {
	ours := func(path string) (from []document.Source) {
		for _, one := range plan.Imports {
			if strings.HasPrefix(one.Is, "github.com/oncebox/oncebox"+path) {
				from = append(from, one.From...)
			}
		}
		return from
	}
	if from := ours("/dedup/provider"); len(from) > 0 {
		return document.Paragraph{From: from, Text: document.Textf(
			"The program’s calls get these keys from package `dedup/provider`.")}
	}
	said := document.Paragraph{From: ours(""), Text: document.Textf(
		"To send these keys, give the provider’s SDK an `http.Client` with the transport from `provider.NewTransport`.")}
	if len(said.From) > 0 {
		said.Text = document.Textf("**The program does not do that yet:** it does not use `dedup/provider`. %s", said.Text).Toned(document.Bad)
	}
	return said
}

// call is a provider, with who calls it.
type call struct {
	name string
	by   []design.Action
	from []document.Source
}

func calledBy(plan design.Plan) (called []call) {
	places := make(map[string]int)
	for _, a := range plan.Actions {
		for _, one := range a.Calls {
			name := one.Is
			if profile, known := design.Profile(name); known {
				name = profile.Name // people may have written it otherwise
			}
			i, known := places[name]
			if !known {
				i, called = len(called), append(called, call{name: name})
				places[name] = i
			}
			called[i].by = append(called[i].by, a)
			called[i].from = append(called[i].from, one.From...)
		}
	}
	return called
}

// tries describes how long calls to the provider are retried, by the recovery paths of its callers.
func (c call) tries() document.Text {
	profile, _ := design.Profile(c.name)
	groups := alike(c.by, func(a design.Action) []document.Text {
		switch {
		case bare(a):
			return []document.Text{plain("no limit: every duplicate makes a call").Toned(document.Bad)}
		case goes(design.Repeat)(a):
			if length := min(tries(profile), a.Recovery.Is.Window); length > 0 {
				return []document.Text{plain(span(length))}
			}
			return []document.Text{plain("one call; if its answer is lost, an operator decides")}
		case goes(design.Ask)(a):
			return []document.Text{plain("one call; if its answer is lost, the outcome is looked up first")}
		case goes(design.Decide)(a):
			return []document.Text{plain("one call; if its answer is lost, an operator decides")}
		case goes(design.Abandon)(a):
			return []document.Text{plain("one call")}
		}
		return []document.Text{plain("not decided yet").Toned(document.Bad)}
	})
	if len(groups) == 1 {
		return groups[0].cells[0]
	}
	var told []document.Text
	for _, one := range groups {
		told = append(told, document.Textf("%s: %s", names(one.actions), one.cells[0]))
	}
	return lines(told...)
}

// tries is how long a call whose answer was lost may be made again; 0 for never.
func tries(profile provider.Profile) time.Duration {
	if profile.Replay == provider.NoReplay || profile.RemembersErrors != provider.Yes {
		return 0
	}
	return profile.Window - profile.Margin
}

func memory(profile provider.Profile) document.Text {
	switch {
	case profile.Replay == provider.NoReplay:
		return plain("not at all").Toned(document.Bad)
	case profile.Window == 0:
		return plain("not published").Toned(document.Risky)
	case profile.Regional:
		return plain(span(profile.Window) + ", in one region")
	}
	return plain(span(profile.Window))
}

var replays = map[provider.Replay]document.Text{
	provider.OriginalAnswer: plain("the first answer"),
	provider.CurrentState:   plain("the payment’s current state"),
	provider.Conflict:       plain("an error that refers to the first call"),
	provider.NoReplay:       plain("a second payment").Toned(document.Bad),
}

// source leads to where a profile was read.
func source(profile provider.Profile) document.Text {
	host := profile.Source
	if at, err := url.Parse(profile.Source); err == nil {
		host = strings.TrimPrefix(at.Host, "www.")
	}
	return document.Text{{Text: host, To: profile.Source}, {Text: ", " + profile.SourceDate}}
}

// particular returns notes on the quirks of these providers.
func particular(profiles []provider.Profile) (notes []document.Paragraph) {
	said := make(map[string][]document.Text) // by company
	note := func(holds func(provider.Profile) bool, format string, args ...any) {
		for _, one := range profiles {
			of, text := design.Company(one.Name), document.Textf(format, args...)
			if len(said[of]) > 0 {
				text = upper(text)
			}
			if holds(one) && !slices.ContainsFunc(said[of], func(known document.Text) bool { return strings.EqualFold(known.String(), text.String()) }) {
				said[of] = append(said[of], text)
			}
		}
	}
	named := func(profile provider.Profile) func(provider.Profile) bool {
		return func(one provider.Profile) bool { return one.Name == profile.Name }
	}
	note(named(provider.StripeV1()), "an answer with status 500 is replayed, too. It does not show whether money moved, so it is not treated as a failed payment.")
	note(named(provider.Adyen()), "the field `reference` does not prevent a duplicate payment. The header `%s` does.", provider.Adyen().Header)
	note(named(provider.PayPalOrdersV2()), "keys are remembered for 72 hours on request.")
	note(func(one provider.Profile) bool { return one.Regional },
		"a key is known only in the region to which it was sent. Retries must go to the same region.")
	note(func(one provider.Profile) bool {
		return one.Replay != provider.NoReplay && one.ComparesParameters != provider.Yes
	}, "a retry may return the first payment even if the amount differs, so we compare the amount ourselves.")
	note(func(one provider.Profile) bool {
		return one.Replay != provider.NoReplay && one.RemembersErrors != provider.Yes
	}, "the key is forgotten if a call ends in an error or without an answer. Such a call is not retried until its outcome has been looked up.")
	for _, one := range profiles {
		of := design.Company(one.Name)
		if len(said[of]) > 0 {
			notes = append(notes, document.Paragraph{Text: document.Textf("**%s:** %s", of, join(said[of], " ")), From: []document.Source{{By: document.Known}}})
		}
		delete(said, of)
	}
	return notes
}

// forgotten warns of each retention that is shorter than a provider window.
func forgotten(plan design.Plan) (said []document.Block) {
	for _, a := range plan.Actions {
		for _, one := range a.Calls {
			profile, known := design.Profile(one.Is)
			if !known || !a.Retention.Known() || a.Retention.Is >= profile.Window {
				continue
			}
			said = append(said, document.Paragraph{From: a.Retention.From, Text: document.Textf(
				"`%s` forgets its keys after %s, sooner than %s does (%s). Keep them longer, or a payment requested again in between gets the first payment’s answer.",
				a.Name, span(a.Retention.Is), design.Company(one.Is), span(profile.Window))})
		}
	}
	return said
}

// written holds the names that have capitals in the middle.
var written = map[string]string{"paypal": "PayPal", "gocardless": "GoCardless", "truelayer": "TrueLayer"}

// api names what a profile is of: "Stripe v1", "PayPal Orders v2".
func api(profile provider.Profile) string {
	if profile.Replay == provider.NoReplay {
		return design.Company(profile.Name)
	}
	words := strings.Split(profile.Name, "-")
	for i, word := range words {
		words[i] = cmp.Or(written[word], upperFirst(word))
		if strings.TrimLeft(word, "v0123456789") == "" {
			words[i] = word
		}
	}
	return strings.Join(words, " ")
}
