package provider

import (
	"slices"
	"strings"
)

// api is one of a provider's APIs that share a host. SDKs such as stripe-go and plutov/paypal send all of them through
// one HTTP client, although they treat keys differently.
type api struct {
	profile func() Profile
	// paths are the beginnings of its paths. A gateway may put a prefix before them.
	paths []string
}

// family is the APIs of one provider.
type family struct {
	apis []api
	// strict means that the provider has more APIs, which may ignore the key.
	strict bool
	// accounts are the request headers that choose the account to which a key belongs.
	accounts []string
}

// familyOf returns the family of the built-in profile with this name, or the zero family.
func familyOf(name string) family {
	switch {
	case strings.HasPrefix(name, "stripe-"):
		return family{
			apis:     []api{{StripeV1, []string{"/v1/"}}, {StripeV2, []string{"/v2/"}}},
			accounts: []string{"Stripe-Account", "Stripe-Context"},
		}
	case strings.HasPrefix(name, "paypal-"):
		return family{strict: true, apis: []api{
			{PayPalOrdersV2, []string{"/v2/checkout/orders/"}},
			{PayPalPaymentsV2, []string{"/v2/payments/"}},
			{PayPalVaultV3, []string{"/v3/vault/"}},
			{PayPalPayouts, []string{"/v1/payments/payouts/", "/v1/payments/payouts-item/"}},
			{PayPalPaymentsV1, []string{
				"/v1/payments/payment/", "/v1/payments/sale/", "/v1/payments/authorization/", "/v1/payments/capture/", "/v1/payments/orders/",
			}},
			{PayPalSubscriptions, []string{"/v1/billing/plans/", "/v1/billing/subscriptions/"}},
			{PayPalCatalog, []string{"/v1/catalogs/"}},
		}}
	}
	return family{}
}

// rules are what holds for one call.
type rules struct {
	// Profile has the window of the call's API, and classifies its answers.
	Profile
	// repeatable and reference are the results of [Profile.repeatable].
	repeatable bool
	reference  string
}

// rulesFor returns the rules for a call, which is a method and a path, or else any name of an operation.
//
// Invariant: a call to another of the provider's APIs is repeated only where both profiles allow it. The name stays,
// since the ledger knows the call by it.
func (p Profile) rulesFor(call string, body []byte) rules {
	found := rules{Profile: p}
	found.repeatable, found.reference = p.repeatable(call, body)
	_, path, _ := strings.Cut(call, " ")
	kin := familyOf(p.builtIn)
	at := slices.IndexFunc(kin.apis, func(one api) bool {
		return slices.ContainsFunc(one.paths, func(begin string) bool { return strings.Contains(path+"/", begin) })
	})
	if at < 0 {
		if kin.strict && strings.HasPrefix(path, "/") && len(p.Repeatable) == 0 {
			found.repeatable = false
		}
		return found
	}
	other := kin.apis[at].profile()
	if other.builtIn == p.builtIn {
		return found
	}
	repeatable, reference := other.repeatable(call, body)
	if found.repeatable = found.repeatable && repeatable; reference != "" {
		found.reference = reference
	}
	if other.Window-other.Margin < p.Window-p.Margin {
		found.Window, found.Margin = other.Window, other.Margin
	}
	if p.Replay != NoReplay {
		found.Replay = other.Replay
	}
	for _, one := range kin.apis {
		if own := one.profile(); own.builtIn == p.builtIn {
			found.Signs = append(without(p.Signs, own.Signs), other.Signs...)
			found.ErrorSigns = append(without(p.ErrorSigns, own.ErrorSigns), other.ErrorSigns...)
		}
	}
	found.ReplayHeader, found.KeepsFailures, found.Find = other.ReplayHeader, other.KeepsFailures, other.Find
	return found
}

// without returns a copy of all that lacks the unwanted ones. Here that leaves the signs that the user has added.
func without[T comparable](all, unwanted []T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return slices.Contains(unwanted, one) })
}
