package consumer_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/extent"
)

// line is a line of an order, which its senders number from 0.
type line struct {
	Order string
	Line  int64
	Gift  bool
}

type place struct {
	Order string
	Line  int64
}

type lineOf struct {
	Order string `json:"order"`
	Line  int64  `json:"line"`
	Gift  bool   `json:"gift"`
}

func TestKeys_NoTwoPayloadsShareAKey(t *testing.T) {
	t.Parallel()
	seed := extent.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	texts := []string{"", "null", `""`, `"0"`, `"a"`, `"A"`, `"\ud83d"`, `"\ud83c"`, `"\ufffd"`, "\"\xff\"", "\"\xfe\"", `"1:a"`, `"a,1:0"`}
	numbers := []string{"", "null", "0", "1", "9007199254740992", "9007199254740993", "-9007199254740993"}
	for name, key := range map[string]consumer.Keyer{
		"fields":       consumer.JSONFields("order", "line"),
		"business key": consumer.BusinessKey(func(l lineOf) place { return place{l.Order, l.Line} }),
		"of a pointer": consumer.BusinessKey(func(l *lineOf) place { return place{l.Order, l.Line} }),
	} {
		seen := make(map[string]string)
		for range 2000 {
			var members []string
			for name, values := range map[string][]string{"order": texts, "line": numbers} {
				if value := values[random.IntN(len(values))]; value != "" {
					members = append(members, fmt.Sprintf("%q:%s", name, value))
				}
			}
			if len(members) == 2 && strings.HasPrefix(members[0], `"line"`) {
				members[0], members[1] = members[1], members[0]
			}
			payload := "{" + strings.Join(members, ",") + "}"
			found, err := key.Key(withMetadata(payload))
			if err == nil {
				found, err = found.Canonical() // as consumers do
			}
			if err != nil {
				continue
			}
			before, met := seen[found.ID]
			require.True(t, !met || before == payload, "%s: %s and %s", name, before, payload)
			seen[found.ID] = payload
		}
		require.NotEmpty(t, seen, name)
	}
}

func TestBusinessKey_WhatIsNotThereIsNoZero(t *testing.T) {
	t.Parallel()
	key := consumer.BusinessKey(func(l lineOf) line { return line(l) })
	first, err := key.Key(withMetadata(`{"order": "o1", "line": 0, "gift": false}`))
	require.NoError(t, err)
	require.Equal(t, "4:2:o1,3:1:0,7:5:false", first.ID, "as it is stored")
	for payload, says := range map[string]string{
		`{"order": "o1", "gift": false}`:               "Line of consumer_test.line is missing or null",
		`{"order": "o1", "line": null, "gift": false}`: "Line of consumer_test.line is missing or null",
		`{"order": "o1", "line": 0}`:                   "Gift of consumer_test.line is missing",
	} {
		_, err := key.Key(withMetadata(payload))
		require.ErrorContains(t, err, says)
		require.NotErrorIs(t, err, consumer.ErrNoKey, "another key would be a second one for the same intent")
	}

	type optional struct {
		Order string
		Line  *int64
	}
	given := consumer.BusinessKey(func(o optional) line {
		if o.Line == nil {
			return line{Order: o.Order, Gift: true}
		}
		return line{o.Order, *o.Line, true}
	})
	whole, err := given.Key(withMetadata(`{"order": "o1"}`))
	require.NoError(t, err, "its program knows what that means")
	require.Equal(t, "4:2:o1,3:1:0,6:4:true", whole.ID)
}

func TestBusinessKey_APartIsMissedWhereverItIs(t *testing.T) {
	t.Parallel()
	type (
		embedding struct{ lineOf }
		pointing  struct{ Of *lineOf }
		listing   struct{ Of []lineOf }
	)
	for name, row := range map[string]struct {
		key    consumer.Keyer
		around string
	}{
		"in an embedded struct": {consumer.BusinessKey(func(e embedding) line { return line(e.lineOf) }), `%s`},
		"behind a pointer":      {consumer.BusinessKey(func(p *pointing) line { return line(*p.Of) }), `{"of": %s}`},
		"in a list":             {consumer.BusinessKey(func(l listing) line { return line(l.Of[0]) }), `{"of": [%s]}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			whole, err := row.key.Key(withMetadata(fmt.Sprintf(row.around, `{"order": "o1", "line": 0, "gift": false}`)))
			require.NoError(t, err)
			require.Equal(t, "4:2:o1,3:1:0,7:5:false", whole.ID)
			_, err = row.key.Key(withMetadata(fmt.Sprintf(row.around, `{"order": "o1", "gift": false}`)))
			require.ErrorContains(t, err, "Line of consumer_test.line is missing or null")
		})
	}
}

// currency is decoded to what all messages share.
type currency struct{ Name *string }

var euro = "euro"

func (c *currency) UnmarshalText([]byte) error {
	c.Name = &euro
	return nil
}

func TestBusinessKey_WhatMessagesShareIsNotChanged(t *testing.T) {
	t.Parallel()
	key := consumer.BusinessKey(func(p struct{ In currency }) line { return line{Order: *p.In.Name} })
	_, err := key.Key(withMetadata(`{"in": "EUR"}`))
	require.NoError(t, err)
	require.Equal(t, "euro", euro)
}

func TestBusinessKey_AnIntegerThatWasRoundedIsNoKey(t *testing.T) {
	t.Parallel()
	loose := consumer.BusinessKey(func(l map[string]any) string { return fmt.Sprint(l["id"]) })
	_, err := loose.Key(withMetadata(`{"id": 616581622363398142}`))
	require.ErrorContains(t, err, "more digits than a float64")
	kept, err := loose.Key(withMetadata(`{"id": 17, "at": 616581622363398142, "lines": [{"id": 616581622363398142}]}`))
	require.NoError(t, err, "the key is not made of it")
	require.Equal(t, "17", kept.ID)
	exact := consumer.BusinessKey(func(l lineOf) int64 { return l.Line })
	kept, err = exact.Key(withMetadata(`{"line": 616581622363398142}`))
	require.NoError(t, err)
	require.Equal(t, "616581622363398142", kept.ID)
}

func TestMiddleware_TextThatIsNotUnicodeIsNobodysKey(t *testing.T) {
	t.Parallel()
	b := setup(t, func(config *consumer.Config) { config.Key = consumer.JSONFields("id") })
	b.acked(withMetadata(`{"id": "\ud83d"}`), bill)
	b.acked(withMetadata(`{"id": "\ud83c"}`), bill)
	letters := b.letters()
	require.Len(t, letters, 2)
	require.Equal(t, dedup.ClassInvalidKey, letters[0].Class)
	require.Contains(t, letters[0].Reason, "is not valid UTF-8")
}
