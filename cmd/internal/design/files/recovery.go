package files

import (
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/dedup/provider"
)

// recovery returns the Recovery setting: the specified path, or else the one that the action's providers permit.
func (b *builder) recovery(p *part) setting {
	way := p.Recovery.Is
	known := p.Recovery.Known() && (way.Path != design.Repeat || way.Window > 0) && way.Path != design.RollBack && way.Path != design.Resume
	why := p.Recovery.Why
	if !known {
		way, why = permitted(p.Action)
	}
	p.Again = way.Path
	if constructor, recognises := playable(p.Calls); recognises {
		p.Known = constructor
	}
	switch way.Path {
	case design.Repeat:
		return setting{"Recovery", "consumer.SafeToRepeat(" + duration(way.Window) + ")", because("how long a retry with the same key is safe", why)}
	case design.Ask:
		p.Known = ""
		ask := b.needs(need{
			Name: p.Ident + "Ask", Type: "consumer.Reconciler", Test: "nothingHappened",
			Why: p.Ident + "Ask looks up an intent's outcome at the remote service after a crash.",
		})
		return setting{"Recovery", "consumer.Reconcile(" + ask + ")", because("the outcome is looked up before any retry", why)}
	case design.Abandon:
		return setting{"Recovery", "consumer.Abandon()", because("it is abandoned", why)}
	}
	return setting{"Recovery", "consumer.Manual()", because("an operator decides", why)}
}

// permitted is the recovery path that fits what an action does, and whom it calls.
func permitted(action design.Action) (design.Recovery, string) {
	if through, _ := doorOf(action); through == transactional || through == ingest {
		return design.Recovery{Path: design.RollBack}, ""
	} else if through == steps {
		return design.Recovery{Path: design.Resume}, ""
	}
	if len(action.Calls) == 0 {
		return design.Recovery{Path: design.Repeat, Window: 24 * time.Hour}, "provided that all its writes go through consumer.Settle"
	}
	shortest := time.Duration(0)
	for _, call := range action.Calls {
		profile, _, known := profileOf(call.Is)
		switch {
		case !known:
			return design.Recovery{Path: design.Decide}, "it is unknown whether " + call.Is + " recognises a repeated call"
		case !recognises(profile):
			return design.Recovery{Path: design.Decide}, design.Company(call.Is) + " does not recognise every repeated call; if it offers a lookup, use consumer.Reconcile"
		}
		if window := profile.Window - profile.Margin; shortest == 0 || window < shortest {
			shortest = window
		}
	}
	return design.Recovery{Path: design.Repeat, Window: shortest}, "the provider recognises the retry"
}

// recognises reports whether a provider deduplicates calls, even after a lost answer.
func recognises(profile provider.Profile) bool {
	return profile.Window > 0 && profile.RemembersErrors == provider.Yes && profile.Replay != provider.NoReplay
}

// playable is the constructor of a provider that a test can play for an action.
func playable(calls []design.Fact[string]) (constructor string, found bool) {
	for _, call := range calls {
		if profile, constructor, known := profileOf(call.Is); known && recognises(profile) && len(profile.Repeatable) == 0 && profile.Header != "" {
			return constructor, true
		}
	}
	return "", false
}

// constructors are those of package provider, by the names of what they return.
var constructors = map[string]string{
	"stripe-v1": "StripeV1", "stripe-v2": "StripeV2", "adyen": "Adyen", "braintree": "Braintree", "checkout.com": "CheckoutCom", "square": "Square",
	"gocardless": "GoCardless", "worldline": "Worldline", "mangopay": "Mangopay", "truelayer": "TrueLayer", "qonto": "Qonto",
	"bank-transfer": "BankTransfer", "paypal-orders-v2": "PayPalOrdersV2", "paypal-vault-v3": "PayPalVaultV3",
	"paypal-payments-v1": "PayPalPaymentsV1", "paypal-payments-v2": "PayPalPaymentsV2", "paypal-payouts": "PayPalPayouts",
	"paypal-subscriptions": "PayPalSubscriptions", "paypal-catalog": "PayPalCatalog",
}

// profileOf is what is known of a provider.
func profileOf(name string) (profile provider.Profile, constructor string, known bool) {
	profile, known = design.Profile(name)
	return profile, constructors[profile.Name], known
}
