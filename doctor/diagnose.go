package doctor

import (
	"cmp"
	"slices"
	"strings"
)

// check is a rule, as a finding without a subject, and the function that detects it.
type check struct {
	Finding
	look func(f Facts, find finder)
}

// finder records a finding, given its subject and a formatted description.
type finder func(subject, format string, args ...any)

// checks returns all checks. Findings of equal severity are reported in this order.
func checks() []check {
	return slices.Concat(storeChecks(), streamChecks(), serverChecks(), transactionChecks())
}

// storeChecks find nothing in the facts that a store without a Postgres server leaves empty.
func storeChecks() []check {
	return slices.Concat(
		schemaChecks(), retentionChecks(), transactionalChecks(), leaseChecks(), connectionChecks(),
		consumerChecks(), cleanupChecks(), keptChecks(), troubleChecks(), outboxChecks(),
	)
}

// Diagnose checks facts against all rules and returns the findings, most severe first, or nil if there are none.
func Diagnose(facts Facts) []Finding {
	var findings []Finding
	all := checks()
	if facts.noServer {
		all = storeChecks()
	}
	for _, one := range all {
		if facts.releases {
			one.Remedy = strings.ReplaceAll(one.Remedy, "`oncebox dead redrive`", "`oncebox dead release --send`")
		}
		seen := make(map[string]bool) // processes of one consumer have the same fault
		one.look(facts, func(subject, format string, args ...any) {
			if !seen[subject] {
				findings = append(findings, one.At(subject, format, args...))
			}
			seen[subject] = true
		})
	}
	Sort(findings)
	return findings
}

// Sort sorts findings by severity, most severe first. The sort is stable.
func Sort(findings []Finding) {
	slices.SortStableFunc(findings, func(a, b Finding) int { return cmp.Compare(rank(a.Severity), rank(b.Severity)) })
}

func rank(severity Severity) int { return slices.Index([]Severity{Wrong, Risky, Advice}, severity) }
