package storetest

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// answered settles a record with an answer and returns its claim.
func (b bench) answered(key string, ending store.Ending) store.RecordClaim {
	b.t.Helper()
	claim := recordOf(b.t, key)
	require.NoError(b.t, b.Records.SettleRecord(b.t.Context(), b.own(claim), ending, nil))
	return claim
}

func answers() []fact {
	return []fact{
		{"an answer comes back byte for byte", withRecords, func(t *testing.T, b bench) {
			large := bytes.Repeat([]byte("\x00\xff{}\u20ac"), 1<<17)
			if bounded, is := b.Records.(store.Bounded); is && bounded.Bounds().ValueBytes > 0 {
				large = large[:min(len(large), bounded.Bounds().ValueBytes)]
			}
			for name, answer := range map[string]store.Answer{
				"nothing":      {},
				"code alone":   {Code: 204},
				"body alone":   {Code: 200, Body: []byte{0}},
				"header alone": {Code: 303, Header: map[string][]string{"Location": {"/orders/1"}}},
				"large":        {Code: 200, Body: large},
				"sealed":       {Code: 200, Body: []byte("\x01\x02"), Sealed: true},
				"anything": {Code: 599, Body: []byte("\x00\xff"), Header: map[string][]string{
					"Set-Cookie": {"a=1", "b=2", "", "a=1"}, "X-Nul": {"\x00", `\u0000`}, "x-nul": {"other"}, "\xfe": {"\xff"},
					"base64:eA==": {"base64:eA==", `"quoted\`}, "": {"\u20ac"},
				}},
			} {
				for _, class := range []dedup.Class{"", dedup.ClassPermanent} {
					claim := b.answered(name+string(class), store.Ending{Class: class, Answer: answer})
					require.Equal(t, answer, b.find(claim).Answer, name)
				}
			}
		}},
		{"an answer is kept as it was, whatever becomes of the bytes that it was made of", withRecords, func(t *testing.T, b bench) {
			answer := store.Answer{Header: map[string][]string{"A": {"1"}}, Body: []byte("made")}
			claim := b.answered("1", store.Ending{Answer: answer})
			answer.Body[0], answer.Header["A"][0] = 'f', "2"
			require.Equal(t, store.Answer{Header: map[string][]string{"A": {"1"}}, Body: []byte("made")}, b.find(claim).Answer)
		}},
		{"an answer that was omitted says why", withRecords, func(t *testing.T, b bench) {
			digest := bytes.Repeat([]byte{7}, 32)
			for reason, wanted := range map[store.Omission]store.Answer{
				store.OmittedByPolicy: {Code: 201, Omitted: store.OmittedByPolicy},
				store.OmittedSize:     {Code: 201, Omitted: store.OmittedSize, Digest: digest},
			} {
				claim := b.answered(string(reason), store.Ending{Answer: wanted, AnswerKept: time.Hour})
				require.Equal(t, wanted, b.find(claim).Answer)
				b.advance(2 * time.Hour)
				require.Equal(t, wanted, b.find(claim).Answer, "it does not get another reason with age")
			}
		}},
		{"an answer that is kept for a shorter time than its record is omitted after it", withRecords, func(t *testing.T, b bench) {
			answer := store.Answer{Code: 201, Header: map[string][]string{"A": {"1"}}, Body: []byte("made")}
			claim := b.answered("1", store.Ending{Answer: answer, AnswerKept: time.Hour})
			b.advance(59 * time.Minute)
			require.Equal(t, answer, b.find(claim).Answer)
			b.advance(2 * time.Minute)
			require.Equal(t, store.Answer{Code: 201, Omitted: store.OmittedAge}, b.find(claim).Answer)
			require.Equal(t, dedup.Replay, b.verdict(claim), "the record stays")
		}},
	}
}
