package storetest

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// person is the content that is erased.
const person = "ada@example.com"

func erasing() []fact {
	return []fact{
		{"an erased answer leaves its record completed", withErasing | withRecords, func(t *testing.T, b bench) {
			claim := b.answered("1", store.Ending{Answer: store.Answer{Code: 200, Body: []byte(person)}})
			other := b.answered("2", store.Ending{Answer: store.Answer{Code: 200, Body: []byte("other")}})
			if b.erasePerson("") {
				require.Equal(t, dedup.Completed, b.find(claim).Record.Status)
				require.NotContains(t, string(b.find(claim).Answer.Body), person)
				require.Equal(t, "other", string(b.find(other).Answer.Body))
			}
		}},
		{"an erased dead letter leaves its claim failed", withErasing | withUnits | withLetters, func(t *testing.T, b bench) {
			failing := failure(claimOf(t, "1"), dedup.ClassPermanent)
			failing.Letter.Payload = []byte(person)
			_, err := b.Inbox.Fail(t.Context(), failing)
			require.NoError(t, err)
			if b.erasePerson(store.StaysUndelivered) {
				require.Empty(t, b.letters())
				require.Equal(t, dedup.Failed, b.meet(failing.Claim).Record.Status)
			}
		}},
		{"an erased deferred message frees its lane, and is stale if it comes again", withErasing | withUnits | withDeferring, func(t *testing.T, b bench) {
			message := deferredOf(t, "1", "a")
			message.Payload = []byte(person)
			_, err := b.deferring().Defer(t.Context(), message, day)
			require.NoError(t, err)
			b.putAside("2", "a", 0)
			if b.erasePerson(store.StaysUndelivered) {
				b.takeDue("2")
				require.Equal(t, store.Turn{Stale: true}, b.turnOf(inLane(t, "1", "a"), false))
			}
		}},
	}
}

// erasePerson erases all pieces with the person, and expects that there are some. It is false if the backend may not erase.
func (b bench) erasePerson(stays store.Stay) bool {
	b.t.Helper()
	found, err := b.searchPerson(stays)
	if !b.permitted(err) {
		return false
	}
	require.NotEmpty(b.t, found, "no search shows the content")
	for _, order := range found {
		erased, err := inInbox[store.Erasing](b).Erase(b.t.Context(), order)
		if !b.permitted(err) {
			return false
		}
		require.True(b.t, erased || len(found) > 1) // one piece may go with another
	}
	found, err = b.searchPerson(stays)
	require.NoError(b.t, err)
	require.Empty(b.t, found)
	return true
}

// searchPerson returns an order for each piece that has the person, and the given reason to stay.
func (b bench) searchPerson(stays store.Stay) (found []store.ErasureOrder, err error) {
	eraser := inInbox[store.Erasing](b)
	places, err := eraser.Places(b.t.Context())
	if err != nil {
		return nil, err
	}
	for _, place := range places {
		see := func(piece store.Content) {
			fields := make(map[string]string)
			for _, field := range piece.Fields {
				if bytes.Contains(field.Value, []byte(person)) {
					fields[field.Name] = ""
				}
			}
			if len(fields) > 0 && piece.Stays == stays {
				found = append(found, store.ErasureOrder{Place: place, Key: piece.Key, Fields: fields, Who: "ann", Why: "a request"})
			}
		}
		var after []string
		for more := true; more; more = after != nil {
			if after, err = eraser.Search(b.t.Context(), place, after, see); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}
