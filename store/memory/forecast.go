package memory

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

var _ store.Forecasting = (*Store)(nil)

// Standings returns the state of intents; see [store.Forecasting].
func (s *Store) Standings(_ context.Context, claims []dedup.ClaimID) ([]store.Standing, error) {
	if len(claims) > rules.MaxListed {
		return nil, fmt.Errorf("look at intents: %d are more than %d", len(claims), rules.MaxListed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	standings := make([]store.Standing, len(claims))
	for i, id := range claims {
		standings[i] = s.standingOf(id)
	}
	return standings, nil
}

// standingOf returns the state of an intent, without its answer and its consumer's cutoff. The store is locked.
func (s *Store) standingOf(id dedup.ClaimID) store.Standing {
	known := store.Standing{Claim: s.foundClaim(id), Calls: s.callsOf(id)}
	if record := s.records[id]; record != nil {
		known.Record = record.Held(s.clock.now())
		known.Record.Answer = store.Answer{}
	}
	return known
}

// standing returns the state of a letter's intent. The store is locked.
func (s *Store) standing(ctx context.Context, letter *store.StoredLetter) store.Standing {
	known := s.standingOf(letter.ClaimID)
	known.Forgotten, _ = s.Forgotten(ctx, letter.Consumer) // never fails
	return known
}

// Forecast predicts what redriving each letter would do; see [store.Forecasting].
func (s *Store) Forecast(ctx context.Context, letters []store.StoredLetter) ([]store.Forecast, error) {
	if len(letters) > rules.MaxListed {
		return nil, fmt.Errorf("forecast: %d are more than %d", len(letters), rules.MaxListed)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	forecasts := make([]store.Forecast, len(letters))
	for i, asked := range letters {
		switch letter := s.letters[asked.ID]; {
		case letter == nil:
			forecasts[i] = store.Forecast{Letter: asked, Prospect: store.Gone}
		case letter.ClaimID != asked.ClaimID:
			return nil, fmt.Errorf("forecast: ClaimID: is not that of letter %s", dedup.ClaimID(asked.ID))
		default:
			forecasts[i] = s.forecast(ctx, letter)
		}
	}
	return forecasts, nil
}

// forecast implements Forecast for one letter. The store is locked.
func (s *Store) forecast(ctx context.Context, letter *store.StoredLetter) store.Forecast {
	message, direct, refusal := s.wayOf(store.RedriveOrder{}, letter)
	forecast := store.Forecast{Letter: *letter, Direct: direct}
	forecast.Prospect, forecast.Until = s.standing(ctx, letter).Prospect(*letter)
	rules.Foresee(&forecast, *letter, message, refusal)
	for _, held := range s.heldBy(letter.ID) {
		_, behind := s.placeOf(held)
		forecast.Holds, forecast.Behind = true, max(forecast.Behind, behind)
	}
	return forecast
}
