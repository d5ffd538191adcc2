package servicestate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/store"
)

// StandingOf returns the name under which the fact of a consumer is stored.
func StandingOf(consumer string) Record[Standing] { return Record[Standing](NameStanding + consumer) }

// Standings are by the names of their consumers. That of any other name says nothing.
type Standings map[string]Standing

// LoadStandings reads the facts of all consumers. It returns none if the store shows none, also for want of a table or a right. If a consumer
// is retired, or has since run in a release that keeps no fact, only its loss is left.
func LoadStandings(ctx context.Context, st *roles.Store) (Standings, error) {
	if st.Contracts == nil {
		return nil, nil
	}
	rows, err := st.Contracts.Contracts(ctx)
	if err != nil {
		return nil, UnlessUnprepared(err)
	}
	all := make(Standings)
	consumers, records := SplitContracts(rows)
	for _, row := range records {
		if name, ok := strings.CutPrefix(row.Consumer, NameStanding); ok {
			var fact Standing
			if err := json.Unmarshal(row.Terms, &fact); err != nil {
				return nil, fmt.Errorf("consumer %q: its stored position is damaged: %w", name, err)
			}
			all[name] = fact
		}
	}
	for _, row := range consumers {
		var signed contract.Contract
		if json.Unmarshal(row.Terms, &signed) != nil { // a start reports a damaged contract
			continue
		}
		fact, has := all[row.Consumer]
		if signed.Retired.After(fact.At) || fact.IsOutdatedBy(signed.Seen()) {
			fact = Standing{Loss: fact.Loss}
		}
		if last := signed.Last(); last != nil && (last.Pauses || !fact.At.IsZero()) && signed.Retired.IsZero() && signed.Observer == nil { // a function has neither
			fact.Alive, has = signed.Seen(), true
		}
		if has {
			all[row.Consumer] = fact
		}
	}
	return all, nil
}

// IsOutdatedBy reports whether a process that gave a sign of life at this time has not kept the fact.
func (f Standing) IsOutdatedBy(seen time.Time) bool { return seen.Sub(f.At) > 2*currentFor }

// Exists reports whether anything was lost.
func (l Loss) Exists() bool { return !l.Since.IsZero() }

// String says what was lost, as a sentence about the consumer.
func (l Loss) String() string {
	var parts []string
	if l.Count > 0 {
		parts = append(parts, "the broker has deleted up to "+plural.Counted(l.Count, "message")+" unread")
	}
	if l.Remade {
		parts = append(parts, "its topic was made again, and all that was unread in the former one is gone")
	}
	text := strings.Join(parts, ", and ")
	if l.Where != "" {
		text += " (" + l.Where + ")"
	}
	if !l.After.IsZero() {
		text += "; it had finished all from before " + l.After.UTC().Format(time.RFC3339)
	}
	return text
}

// VerbAcknowledge is the verb in the audit trail.
const VerbAcknowledge = "acknowledge"

// AcknowledgeLoss ends the loss of a consumer, and returns it. It records that in the audit trail, unless the store lacks [store.Lifecycle].
func AcknowledgeLoss(ctx context.Context, st *roles.Store, consumer, who, why string) (Loss, error) {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return Loss{}, err
	}
	if st.Contracts == nil {
		return Loss{}, errors.ErrUnsupported
	}
	var ended Loss
	_, _, err := StandingOf(consumer).change(ctx, st, audited(st, store.TrailEntry{Consumer: consumer, Verb: VerbAcknowledge, Who: who, Why: why}), func(f *Standing) error {
		ended, f.Loss = f.Loss, Loss{}
		return nil
	})
	return ended, err
}
