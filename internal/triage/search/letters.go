package search

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/internal/text/spelling"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// A message that could not be read has no key. Its payload may still have the key's field, which is all that is compared: a search
// tells nobody what else a payload holds.

const (
	// mostListed is the largest page of letters.
	mostListed = 1000
	// mostRead is how many letters one search reads whole.
	mostRead = 200
)

// unkeyed returns the letters without a key that have the text in one of the fields, and says which others may be the message.
func (s *searching) unkeyed(ctx context.Context, at *place, fields []string) (matches []Match, doubts []string, err error) {
	if at.Letters == 0 || at.Shadow {
		return nil, nil, nil
	}
	query := store.LetterQuery{Consumer: at.Name}
	if at.Letters >= mostListed {
		query.Class = dedup.ClassInvalidKey
	}
	listed, err := s.st.LetterLister.ListLetters(ctx, query, mostListed)
	if err != nil {
		return nil, nil, err
	}
	unsearched, keeps := 0, false
	for _, one := range listed {
		unhandled := triage.FlawOf(one) == triage.NoHandler // its claim, if it has one, is a stand-in
		if !one.ClaimID.IsZero() && !unhandled {
			continue
		}
		keeps = keeps || unhandled
		match, searched, err := s.inLetter(ctx, at, one, fields)
		if err != nil {
			return nil, nil, err
		}
		if matches = append(matches, match...); !searched {
			unsearched++
		}
	}
	switch {
	case len(listed) == mostListed && unsearched > 0:
		doubts = append(doubts, "it has more dead letters without a key than a search reads")
	case unsearched > 0:
		doubts = append(doubts, "it has "+plural.Counted(unsearched, "dead letter")+" in which no key could be found")
	}
	if keeps && at.deferred.Behind > 0 {
		doubts = append(doubts, "messages of a type without a handler may wait behind their dead letter")
	}
	return matches, doubts, nil
}

// inLetter reports searched if the letter is known to have the key or another one, or is gone.
func (s *searching) inLetter(ctx context.Context, at *place, listed store.StoredLetter, fields []string) (match []Match, searched bool, err error) {
	if len(fields) == 0 || s.unread == 0 || s.st.Repairs == nil {
		return nil, false, nil
	}
	s.unread--
	letter, err := s.st.Repairs.FindLetter(ctx, listed.ID)
	if errors.Is(err, store.ErrNoLetter) {
		return nil, true, nil
	} else if err != nil {
		return nil, false, err
	}
	var values []string
	for _, path := range fields {
		values = append(values, valuesAt(letter.Payload, strings.Split(path, "."))...)
	}
	if !slices.ContainsFunc(spellingsOf(s.key.ID), func(text string) bool { return slices.Contains(values, text) }) {
		return nil, len(values) > 0, nil
	}
	forecasts, err := s.st.Forecasting.Forecast(ctx, []store.StoredLetter{listed})
	if err != nil {
		return nil, false, err
	}
	return []Match{{Whose: at.Name, Type: s.contracts.TypeOfWhole(forecasts[0], letter.Payload), Story: triage.Story{Letters: forecasts}}}, true, nil
}

// valuesAt returns the strings and numbers at a path of a JSON object, however its members are spelled.
func valuesAt(document []byte, path []string) (values []string) {
	if len(path) == 0 {
		var text string
		var number json.Number
		if json.Unmarshal(document, &text) != nil && json.Unmarshal(document, &number) == nil {
			text = number.String()
		}
		return slices.DeleteFunc([]string{text}, func(one string) bool { return one == "" })
	}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(document, &members) // what is no object has no members
	for name, value := range members {
		if spelling.Letters(name) == spelling.Letters(path[0]) {
			values = append(values, valuesAt(value, path[1:])...)
		}
	}
	return values
}
