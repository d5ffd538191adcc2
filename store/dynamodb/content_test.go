package dynamodb_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// fill stores an item of each kind. content is in all that can be encrypted, and person in each other text of a user.
func (b *bed) fill(content, person string) {
	b.t.Helper()
	t, ctx := b.t, b.t.Context()
	message := store.Message{ID: person, Topic: "notes", Key: "a", Headers: map[string]string{"to": content}, Payload: []byte(strings.Repeat(content, 200))}
	b.send(message)
	r := b.relay()
	parked := store.Parked{Outgoing: r.next()[0], Error: person, Dead: true}
	require.NoError(t, r.Park(ctx, r.cursor, []store.Parked{parked}))
	require.NoError(t, b.SkipParked(ctx, store.Order{Number: parked.Number, Who: "ops", Why: person}))
	message.Delay = time.Hour
	b.send(message)

	letter := store.DeadLetter{
		Consumer: billing, ClaimID: claimOf(t, "dead").ID, Reason: person, Topic: "orders", MessageID: person, Metadata: message.Headers, Payload: message.Payload,
	}
	_, err := b.Fail(ctx, store.Failure{Claim: claimOf(t, "dead"), Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(t, err)
	unit, _ := b.begin("done")
	require.NoError(t, unit.Commit(ctx))
	_, err = b.BeginRuns(ctx, billing, []dedup.ClaimID{claimOf(t, "deadly").ID}, false)
	require.NoError(t, err)
	require.NoError(t, b.ReportConsumer(ctx, store.Report{Process: [16]byte{1}, Consumer: billing, Settings: store.Settings{Path: "leased"}}))

	for id, kept := range map[string]time.Duration{"paid": 0, "paid briefly": time.Hour} {
		claim := store.RecordClaim{Claim: claimOf(t, id), Key: dedup.Key{Scope: person, ID: person}, Lease: time.Hour, NewKeys: 10}
		lease, _, err := b.Take(ctx, claim)
		require.NoError(t, err)
		call := provider.Call{Provider: "bank", Step: "charge", Operation: "POST /customers/" + person, Key: "key", Window: time.Hour}
		_, err = b.OpenCall(ctx, lease, call)
		require.NoError(t, err)
		require.NoError(t, b.CloseCall(ctx, lease, call, provider.Completed))
		answer := store.Answer{Code: 201, Header: map[string][]string{"To": {content}}, Body: []byte(content)}
		require.NoError(t, b.SettleRecord(ctx, lease, store.Ending{Answer: answer, AnswerKept: kept, Reason: person}, nil))
	}
}

// stored returns the items with their texts and numbers as "S…" and "N…".
func (b *bed) stored() (all []map[string][]byte) {
	b.t.Helper()
	found, err := b.scan(b.t.Context(), aws.String(b.Table()))
	require.NoError(b.t, err)
	for _, one := range found {
		fields := make(map[string][]byte)
		for name, value := range one {
			switch value := value.(type) {
			case *types.AttributeValueMemberS:
				fields[name] = []byte("S" + value.Value)
			case *types.AttributeValueMemberN:
				fields[name] = []byte("N" + value.Value)
			case *types.AttributeValueMemberB:
				fields[name] = append([]byte("B"), value.Value...)
			}
		}
		all = append(all, fields)
	}
	return all
}

// holding returns the names of the items that have a text.
func (b *bed) holding(text string) (names []string) {
	for _, one := range b.stored() {
		for _, value := range one {
			if bytes.Contains(value, []byte(text)) {
				names = append(names, string(one["pk"][1:]))
			}
		}
	}
	return names
}

// search shows all content to see.
func (b *bed) search(see func(place string, piece store.Content)) {
	b.t.Helper()
	places, err := b.Places(b.t.Context())
	require.NoError(b.t, err)
	for _, place := range places {
		for after, more := []string(nil), true; more; more = after != nil {
			var pieces []store.Content
			after, err = b.Search(b.t.Context(), place, after, func(piece store.Content) { pieces = append(pieces, piece) })
			require.NoError(b.t, err)
			for _, piece := range pieces {
				see(place, piece)
			}
		}
	}
}

func TestStore_EncryptsContentAndErasesAPerson(t *testing.T) {
	t.Parallel()
	keys, err := sealed.New()
	require.NoError(t, err)
	for name, config := range map[string]dynamodb.Config{"in clear": {}, "encrypted": {Encryption: keys}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t, config)
			b.fill("marked content", "marked-person")
			kinds := make(map[string]int)
			require.NoError(t, b.EachCiphertext(t.Context(), func(what string, _ []byte) { kinds[what]++ }))
			if config.Encryption == nil {
				require.Len(t, b.holding("marked content"), 5)
				require.Empty(t, kinds)
			} else {
				require.Empty(t, b.holding("marked content"))
				require.Equal(t, map[string]int{"dead letters": 1, "delayed messages": 1, "parked messages": 1, "stored answers": 2}, kinds)
			}
			b.search(func(place string, piece store.Content) {
				order := store.ErasureOrder{Place: place, Key: piece.Key, Fields: make(map[string]string), Who: "ops", Why: "asked"}
				for _, field := range piece.Fields {
					if bytes.Contains(field.Value, []byte("marked")) {
						order.Fields[field.Name] = "erased"
					}
				}
				if len(order.Fields) > 0 {
					erased, err := b.Erase(t.Context(), order)
					require.NoError(t, err)
					require.True(t, erased, piece.Kind)
				}
			})
			require.Empty(t, b.holding("marked"))
			held, err := b.Find(t.Context(), claimOf(t, "paid briefly").ID, "")
			require.NoError(t, err)
			require.Equal(t, store.Answer{Code: 201, Omitted: store.OmittedByPolicy}, held.Answer, "a duplicate is still answered")
		})
	}
}

func TestStore_KeepsNoAnswerOfAnEarlierGeneration(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	paying, err := consumer.NewLeased(b.Store, consumer.LeasedConfig{
		Config:   consumer.Config{Name: "paying", Key: consumer.Metadata("id")},
		Recovery: consumer.Manual(), AfterFailure: consumer.RetryFailure, Answers: consumer.AnswerConfig{For: time.Hour},
	})
	require.NoError(t, err)
	fail := func(answer store.Answer, failure error) {
		_, err := paying.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: "s", ID: "o1"}}, func(context.Context) (store.Answer, error) {
			return answer, failure
		})
		require.ErrorIs(t, err, failure)
	}
	fail(store.Answer{Code: 402, Body: []byte("marked-person")}, dedup.Permanent(dedup.NoEffect(errors.New("declined"))))
	require.Len(t, b.holding("marked-person"), 1)
	fail(store.Answer{}, dedup.NoEffect(errors.New("provider is down")))
	require.Empty(t, b.holding("marked-person"))
}

var newLayout = flag.String("layout", "", "write the items of this release to that file")

// The files are never edited. Redis stores the same values.
func TestStore_OpensWhatLayoutOneHasStored(t *testing.T) {
	t.Parallel()
	opensStored(t, "testdata/layout1.json")
}

func TestStore_OpensWhatLayoutTwoHasStored(t *testing.T) {
	t.Parallel()
	if *newLayout != "" {
		b := open(t, dynamodb.Config{})
		b.fill("content", "person")
		b.send(note("a", "waits"))
		written, err := json.MarshalIndent(b.stored(), "", " ")
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(*newLayout, written, 0o600))
	}
	opensStored(t, "testdata/layout2.json")
}

func opensStored(t *testing.T, file string) {
	t.Helper()
	b := open(t, dynamodb.Config{})
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	var all []map[string][]byte
	require.NoError(t, json.Unmarshal(written, &all))
	for _, one := range all {
		put := make(item)
		for name, value := range one {
			put[name] = map[byte]types.AttributeValue{
				'S': text(string(value[1:])), 'N': &types.AttributeValueMemberN{Value: string(value[1:])}, 'B': &types.AttributeValueMemberB{Value: value[1:]},
			}[value[0]]
		}
		delete(put, "expires")
		_, err := b.client.PutItem(t.Context(), &sdk.PutItemInput{TableName: aws.String(b.Table()), Item: put})
		require.NoError(t, err)
	}

	var kinds []string
	b.search(func(_ string, piece store.Content) {
		kinds = append(kinds, fmt.Sprint(piece.Kind, " ", len(piece.Fields)))
	})
	slices.Sort(kinds)
	require.Equal(t, []string{
		"call 3", "consumer 1", "count of new keys 1", "dead letter 6", "delayed message 6", "entry of the trail 4", "outbox message 4",
		"parked message 7", "record 6", "report 1",
	}, slices.Compact(kinds))
	_, held, err := b.Begin(t.Context(), claimOf(t, "done"))
	require.NoError(t, err)
	require.Equal(t, dedup.Completed, held.Record.Status)
	record, err := b.Find(t.Context(), claimOf(t, "paid").ID, "person")
	require.NoError(t, err)
	require.Equal(t, store.Answer{Code: 201, Header: map[string][]string{"To": {"content"}}, Body: []byte("content")}, record.Answer)
	deaths, err := b.BeginRuns(t.Context(), billing, []dedup.ClaimID{claimOf(t, "deadly").ID}, false)
	require.NoError(t, err)
	require.Equal(t, []int{1}, deaths)

	b.send(note("a", "follows"))
	require.Equal(t, []string{"waits", "follows"}, b.relay().readAll())
}
