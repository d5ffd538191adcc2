package doctor

import (
	"strings"
	"time"
	"unicode"

	"github.com/oncebox/oncebox/internal/text/spelling"
	"github.com/oncebox/oncebox/store"
)

func consumerChecks() []check {
	return []check{
		{Finding{
			Rule: "consumer-renamed", Severity: Risky,
			Means:  "A consumer has stopped reporting, and one with a similar name has appeared",
			Hurts:  "Claims belong to a consumer's name, so after a rename a redelivered message takes effect again",
			Remedy: "Restore the old name; its claims still exist. If these are different consumers, ignore this",
		}, consumerRenamed},
		{Finding{
			Rule: "observing-for-long", Severity: Advice,
			Means:  "A consumer has been in observe mode for over a month",
			Hurts:  "Duplicates are not blocked",
			Remedy: "See what it would have blocked (oncebox_observed_total), then set Mode to dedup.Enforce",
		}, func(f Facts, find finder) {
			for _, one := range f.Overview.Consumers {
				if one.Shadow && !one.Since.IsZero() && f.Now.Sub(one.Since) > 30*day && f.Now.Sub(one.SeenAt) < day {
					find(one.Name, "for %s", span(f.Now.Sub(one.Since)))
				}
			}
		}},
		{Finding{
			Rule: "answers-in-clear", Severity: Risky,
			Means:  "Full answers are stored unencrypted",
			Hurts:  "Any personal data in them is exposed in every backup and to every reader of the table",
			Remedy: "Set Encryption on the store or on Answers (`oncebox keyset new`, consumer/sealed), or store less with Answers.Policy",
		}, func(f Facts, find finder) {
			for _, one := range f.current() {
				// No caller waits for the answer to a message.
				if set := one.Settings; set.Answers == "full" && !set.Sealed && set.Front != "messages" {
					find(one.Consumer.Name, "for %s", span(set.Retention))
				}
			}
		}},
	}
}

// consumerRenamed reports a likely rename for as long as the claims under the old name are still useful.
func consumerRenamed(f Facts, find finder) {
	const (
		overlap = time.Hour // of a rolling deployment
		gap     = 14 * day  // of a service that was off meanwhile
	)
	for _, was := range f.Overview.Consumers {
		for _, is := range f.Overview.Consumers {
			silent := !was.SeenAt.IsZero() && f.Now.Sub(was.SeenAt) > 2*together && is.SeenAt.After(was.SeenAt)
			began := is.Since.Sub(was.SeenAt)
			followed := is.Since.After(was.Since) && began > -overlap && began < gap
			if was.Shadow || is.Shadow || !silent || !followed || f.Now.Sub(is.Since) > was.Retention {
				continue
			}
			if alike(was.Name, is.Name) {
				find(is.Name, "%s was last seen %s ago, and %s appeared soon after", was.Name, span(f.Now.Sub(was.SeenAt)), is.Name)
			}
		}
	}
}

// alike reports whether one name contains the other, or at most a third of their letters differ.
func alike(a, b string) bool {
	a, b = plain(a), plain(b)
	if len(a) > len(b) {
		a, b = b, a
	}
	const tooShort = 3 // for a fuzzy match
	if len(a) <= tooShort {
		return a == b
	}
	return strings.Contains(b, a) || spelling.Distance(a, b) <= len(b)/3
}

// plain returns the letters and digits of name, in lower case.
func plain(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// name returns a consumer's display name.
func name(one store.ConsumerState) string {
	if one.Shadow {
		return one.Name + " (observes)"
	}
	return one.Name
}
