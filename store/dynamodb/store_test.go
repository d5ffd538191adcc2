package dynamodb_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// first gives a fault to the first requests of an operation.
func first(times int64, operation string, fault dynamotest.Fault) func(dynamotest.Request) dynamotest.Fault {
	var seen atomic.Int64
	return func(asked dynamotest.Request) dynamotest.Fault {
		if asked.Operation == operation && seen.Add(1) <= times {
			return fault
		}
		return ""
	}
}

// editing changes the JSON of each answer to an operation.
func editing(operation string, change func(answer map[string]any)) func(dynamotest.Request, []byte) []byte {
	return func(asked dynamotest.Request, answer []byte) []byte {
		var fields map[string]any
		if asked.Operation != operation || json.Unmarshal(answer, &fields) != nil {
			return answer
		}
		change(fields)
		answer, _ = json.Marshal(fields)
		return answer
	}
}

// sdkAttempts is how often the SDK sends a request.
const sdkAttempts = 3

func TestNew_NamesEveryWrongField(t *testing.T) {
	t.Parallel()
	_, err := dynamodb.New(nil, dynamodb.Config{Grace: time.Second, SkewBuffer: time.Millisecond, MaxMessageBytes: 400_000})
	for _, field := range []string{"client", "Grace", "SkewBuffer", "MaxMessageBytes"} {
		require.ErrorContains(t, err, field)
	}
}

func TestStore_RefusesTablesThatCannotKeepClaims(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	require.NoError(t, b.Prepare(t.Context()), "it may run again")
	expires, err := b.Expires(t.Context())
	require.NoError(t, err)
	require.True(t, expires)

	check := func(config dynamodb.Config, described map[string]any) error {
		other := (&bed{t: t, config: config}).another()
		other.wire.Edit(editing("DescribeTable", func(answer map[string]any) {
			for name, value := range described {
				answer["Table"].(map[string]any)[name] = value
			}
		}))
		err := other.Check(t.Context(), store.UseService)
		require.NotErrorIs(t, err, store.ErrUnavailable)
		if _, _, refusal := other.Begin(t.Context(), claimOf(t, "1")); err != nil {
			require.ErrorContains(t, refusal, err.Error())
			require.Equal(t, dedup.ClassInfrastructure, other.Classify(refusal), "it is not the message's fault")
		}
		return err
	}
	global := map[string]any{"Replicas": []any{map[string]any{"RegionName": "eu-west-1"}}}
	require.ErrorIs(t, check(dynamodb.Config{Table: b.Table() + "-missing"}, nil), store.ErrNoTables)
	require.ErrorContains(t, check(dynamodb.Config{Table: *b.books}, nil), "a table of its own")
	require.ErrorContains(t, check(b.config, global), "OnlyWriter")
	require.NoError(t, check(dynamodb.Config{Table: b.Table(), OnlyWriter: true}, global))
	global["MultiRegionConsistency"] = "STRONG"
	require.ErrorContains(t, check(dynamodb.Config{Table: b.Table(), OnlyWriter: true}, global), "no transactions")
}

func TestCommit_IsMadeOnceWhateverBefallsItsRequests(t *testing.T) {
	t.Parallel()
	for name, inject := range map[string]func() func(dynamotest.Request) dynamotest.Fault{
		"one answer is lost": func() func(dynamotest.Request) dynamotest.Fault {
			return first(1, "TransactWriteItems", dynamotest.Lost)
		},
		"all answers are lost": func() func(dynamotest.Request) dynamotest.Fault {
			return first(sdkAttempts, "TransactWriteItems", dynamotest.Lost)
		},
		"it meets conflicts": func() func(dynamotest.Request) dynamotest.Fault {
			return first(4, "TransactWriteItems", dynamotest.Conflict)
		},
		"it is throttled": func() func(dynamotest.Request) dynamotest.Fault {
			return first(4, "TransactWriteItems", dynamotest.Throttled)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t, dynamodb.Config{})
			once := b.entry("handler's")
			once.Put.ConditionExpression = aws.String("attribute_not_exists(id)") // it fails when it is sent again
			unit, ctx := b.begin("1")
			require.NoError(t, dynamodb.Add(ctx, once))
			require.NoError(t, b.Append(ctx, note("a", "1")))
			b.wire.Inject(inject())
			require.NoError(t, unit.Commit(t.Context()))

			b.wire.Inject(inject())
			require.NoError(t, b.Transact(t.Context(), func(ctx context.Context, tx *dynamodb.Tx) error {
				require.NoError(t, b.Append(ctx, note("a", "2")))
				return tx.Add(b.entry("program's"))
			}))
			b.booked("handler's", "program's")
			require.Equal(t, []string{"1", "2"}, b.relay().readAll())
		})
	}
}

func TestCommit_ThatWasNotSentFreesItsClaim(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	unit, ctx := b.begin("1")
	require.NoError(t, dynamodb.Add(ctx, b.entry("never")))
	b.wire.Inject(first(sdkAttempts, "TransactWriteItems", dynamotest.Unsent))
	err := unit.Commit(t.Context())
	require.ErrorIs(t, err, store.ErrUnknownOutcome)
	require.Equal(t, dedup.ClassInfrastructure, b.Classify(err))
	b.begin("1")
	b.booked()
}

func TestBegin_WhoseAnswersAreLostLeavesNoMarker(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	b.begin("registers the consumer")
	b.wire.Inject(first(1, "PutItem", dynamotest.Lost))
	b.begin("1")
	b.wire.Inject(first(sdkAttempts, "PutItem", dynamotest.Lost))
	_, _, err := b.Begin(t.Context(), claimOf(t, "2"))
	require.ErrorIs(t, err, store.ErrUnavailable)
	b.begin("2")
}

func TestCommit_OfAFrozenHandlerIsRefusedOnceItsClaimIsTakenOver(t *testing.T) {
	t.Parallel()
	const buffer = time.Hour
	b := open(t, dynamodb.Config{SkewBuffer: buffer})
	frozen, ctx := b.begin("1")
	require.NoError(t, dynamodb.Add(ctx, b.entry("frozen")))
	other := b.another()
	other.wire.Skew(buffer / 2) // past the claim's minute, and within the buffer
	_, held, err := other.Begin(t.Context(), claimOf(t, "1"))
	require.NoError(t, err)
	require.NotNil(t, held)
	other.Advance(buffer)
	next, ctx := other.begin("1")
	require.NoError(t, dynamodb.Add(ctx, b.entry("next")))
	require.ErrorIs(t, frozen.Commit(t.Context()), store.ErrConflict)
	require.NoError(t, next.Commit(t.Context()))
	b.booked("next")
}

func TestCommit_SaysWhoseFaultARefusalIs(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	elsewhere := b.entry("x")
	elsewhere.Put.TableName = aws.String(*b.books + "-missing")
	twice := b.entry("x")
	for name, one := range map[string]struct {
		add     func(context.Context, ...types.TransactWriteItem) error
		actions []types.TransactWriteItem
		wanted  error
		text    string
	}{
		"a condition":           {dynamodb.Add, []types.TransactWriteItem{b.entry("x"), b.impossible()}, store.ErrAborted, "action 2 of the handler, on table " + *b.books},
		"an item that was seen": {dynamodb.AddSeen, []types.TransactWriteItem{b.impossible()}, store.ErrConflict, "action 1"},
		"a missing table":       {dynamodb.Add, []types.TransactWriteItem{elsewhere}, store.ErrAborted, "ResourceNotFound"},
		"one item twice":        {dynamodb.Add, []types.TransactWriteItem{twice, twice}, store.ErrAborted, "ValidationException"},
		"no table's name":       {dynamodb.Add, []types.TransactWriteItem{{Put: &types.Put{}}}, store.ErrAborted, "TableName"},
	} {
		unit, ctx := b.begin(name)
		require.NoError(t, one.add(ctx, one.actions...))
		err := unit.Commit(t.Context())
		require.ErrorIs(t, err, one.wanted, name)
		require.ErrorContains(t, err, one.text, name)
		require.Equal(t, errors.Is(one.wanted, store.ErrAborted), b.Classify(err).Counted(), name)
		b.begin(name)
	}
	b.booked()
}

func TestAdd_BeyondAHundredItemsMakesTheCommitImpossible(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	fill := func(id string) (store.Unit, context.Context) {
		unit, ctx := b.begin(id)
		require.NoError(t, b.Append(ctx, note("a", "1"), note("a", "2"), note("", "3")))
		for range 100 - 1 - 3 - 1 {
			require.NoError(t, dynamodb.Add(ctx, b.entry(id)))
		}
		return unit, ctx
	}
	unit, ctx := fill("too many")
	require.ErrorContains(t, dynamodb.Add(ctx, b.entry("one more")), "more than 100 items")
	require.ErrorIs(t, unit.Commit(t.Context()), store.ErrAborted, "the handler has ignored the error")
	b.booked()
	unit, _ = fill("just so many")
	require.NoError(t, unit.Commit(t.Context()))
}

func TestAdd_CopiesWhatTheHandlerChangesLater(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	unit, ctx := b.begin("1")
	value := &types.AttributeValueMemberS{}
	action := types.TransactWriteItem{Put: &types.Put{TableName: b.books, Item: item{"entry": value}}}
	for _, name := range []string{"one", "two"} {
		action.Put.Item["id"], value.Value = text(name), name
		require.NoError(t, dynamodb.Add(ctx, action))
	}
	require.NoError(t, unit.Commit(t.Context()))
	b.booked("one", "two")
}

func TestNew_RefusesAClientWithoutGuard(t *testing.T) {
	t.Parallel()
	_, err := dynamodb.New(sdk.New(sdk.Options{}), dynamodb.Config{})
	require.ErrorContains(t, err, "dynamodb.Guard")
}

func TestGuard_StopsWritesBesideTheTransaction(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	put := func(ctx context.Context, value string) error {
		_, err := b.client.PutItem(ctx, &sdk.PutItemInput{TableName: b.books, Item: b.entry(value).Put.Item})
		return err
	}
	for name, write := range map[string]func(context.Context) error{
		"put": func(ctx context.Context) error { return put(context.WithoutCancel(ctx), "beside") },
		"statement": func(ctx context.Context) error {
			_, err := b.client.ExecuteStatement(ctx, &sdk.ExecuteStatementInput{Statement: aws.String("INSERT INTO books VALUE {'id': 'x'}")})
			return err
		},
		"transaction": func(ctx context.Context) error {
			return b.Transact(ctx, func(_ context.Context, tx *dynamodb.Tx) error { return tx.Add(b.entry("within")) })
		},
	} {
		unit, ctx := b.begin(name)
		_, err := b.read(ctx)
		require.NoError(t, err, "it may read")
		require.ErrorIs(t, write(ctx), store.ErrAborted, name)
		require.NoError(t, put(dynamodb.Outside(ctx), "outside"))
		require.ErrorIs(t, unit.Commit(t.Context()), store.ErrAborted, "the handler has ignored the error")
	}
	b.booked("outside", "outside", "outside")
}

func TestClassify_AHandlersReadThatFailsInAnOutageIsNotItsFault(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	for _, fault := range []dynamotest.Fault{dynamotest.Throttled, dynamotest.Unsent} {
		b.wire.Inject(first(sdkAttempts, "Scan", fault))
		_, err := b.read(t.Context())
		require.Equal(t, dedup.ClassInfrastructure, b.Classify(fmt.Errorf("read account: %w", err)), fault)
	}
	_, err := b.scan(t.Context(), aws.String(*b.books+"-missing"))
	require.Equal(t, dedup.ClassTransient, b.Classify(err))
}

func TestStore_GivesTheTTLInSecondsAndOnlyToWhatMayGo(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{Grace: time.Hour})
	expiry := func(id string) time.Duration {
		claim := claimOf(t, id).ID
		found, err := b.client.GetItem(t.Context(), &sdk.GetItemInput{
			TableName: aws.String(b.Table()), Key: item{"pk": text(fmt.Sprintf("i%x", claim[:])), "sk": text("-")}, ConsistentRead: aws.Bool(true),
		})
		require.NoError(t, err)
		require.NotEmpty(t, found.Item)
		stored, has := found.Item["expires"].(*types.AttributeValueMemberN)
		if !has {
			return 0
		}
		seconds, err := strconv.ParseInt(stored.Value, 10, 64)
		require.NoError(t, err)
		return time.Until(time.Unix(seconds, 0))
	}
	unit, _ := b.begin("done")
	require.NoError(t, unit.Commit(t.Context()))
	require.InDelta(t, 25*time.Hour+5*time.Minute, expiry("done"), float64(5*time.Minute))

	letter := store.DeadLetter{Consumer: billing, ClaimID: claimOf(t, "dead").ID}
	_, err := b.Fail(t.Context(), store.Failure{Claim: claimOf(t, "dead"), Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(t, err)
	require.Zero(t, expiry("dead"))
	require.NoError(t, b.DropLetter(t.Context(), store.LetterOrder{Letter: letter.ID(), Who: "ops", Why: "test"}))
	require.Positive(t, expiry("dead"))
}

func TestQuarantine_KeepsAMessageThatNoTransactionHolds(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	for _, size := range []int{1 << 20, 5 << 20} {
		letter := store.DeadLetter{
			Consumer: billing, Class: dedup.ClassInvalidKey, MessageID: strings.Repeat("i", 500_000), Payload: bytes.Repeat([]byte{0xff}, size),
		}
		require.NoError(t, b.Quarantine(t.Context(), letter))
		found, err := b.FindLetter(t.Context(), letter.ID())
		require.NoError(t, err)
		require.True(t, bytes.Equal(letter.Payload, found.Payload) && letter.MessageID == found.MessageID)
		require.NoError(t, b.DropLetter(t.Context(), store.LetterOrder{Letter: letter.ID(), Who: "ops", Why: "test"}))
	}
	left, err := b.scan(t.Context(), aws.String(b.Table()))
	require.NoError(t, err)
	require.Len(t, left, 3, "the consumer, and two entries of the trail")
}

func TestTransact_WhoseAnswerIsLostIsNoFailureWhenItsResendsAreThrottled(t *testing.T) {
	t.Parallel()
	for name, wanted := range map[string]error{"its receipt is read": nil, "reads fail too": store.ErrUnknownOutcome} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t, dynamodb.Config{})
			var lost atomic.Bool
			b.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
				switch writes := asked.Operation == "TransactWriteItems"; {
				case writes && !lost.Swap(true):
					return dynamotest.Lost
				case writes, wanted != nil && lost.Load():
					return dynamotest.Throttled
				}
				return ""
			})
			err := b.Transact(t.Context(), func(_ context.Context, tx *dynamodb.Tx) error { return tx.Add(b.entry("once")) })
			require.ErrorIs(t, err, wanted)
			b.wire.Inject(nil)
			b.booked("once")
		})
	}
}

func TestTake_AfterAFreezeThatNoClockHasSeenGivesAWholeLease(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	take := func(id string) store.RecordClaim {
		claim := store.RecordClaim{Claim: claimOf(t, id), Key: dedup.Key{Scope: dedup.Global, ID: id}, Lease: 10 * time.Minute}
		_, held, err := b.Take(t.Context(), claim)
		require.NoError(t, err)
		require.Nil(t, held)
		return claim
	}
	take("before")
	b.wire.Skew(20 * time.Minute)
	held, err := b.Find(t.Context(), take("after").ID, "")
	require.NoError(t, err)
	require.Equal(t, dedup.Busy, dedup.Decide(held.Record, dedup.Fingerprint{}, held.Now))
}

func (b *bed) own(id string) store.RecordLease {
	lease, _, err := b.Take(b.t.Context(), store.RecordClaim{Claim: claimOf(b.t, id), Key: dedup.Key{Scope: dedup.Global, ID: id}, Lease: time.Hour})
	require.NoError(b.t, err)
	return lease
}

// overtake loses the answer to the next write of one item, and calls other before the SDK sends that again.
func (b *bed) overtake(other func()) {
	var puts atomic.Int64
	b.t.Cleanup(func() { require.Greater(b.t, puts.Load(), int64(1)) })
	b.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
		if asked.Operation != "PutItem" {
			return ""
		}
		switch puts.Add(1) {
		case 1:
			return dynamotest.Lost
		case 2:
			other()
		}
		return ""
	})
}

func TestStore_AWriteIsMadeOnceIfOthersComeBeforeItIsSentAgain(t *testing.T) {
	t.Parallel()
	t.Run("a failure", func(t *testing.T) {
		t.Parallel()
		b, claim := open(t, dynamodb.Config{}), claimOf(t, "1")
		failure := store.Failure{Claim: claim, Class: dedup.ClassTransient, MaxAttempts: 3, Letter: store.DeadLetter{Consumer: billing, ClaimID: claim.ID}}
		_, err := b.Fail(t.Context(), failure)
		require.NoError(t, err)
		b.overtake(func() {
			for range 8 { // each writes twice
				unit, _ := b.another().begin("1")
				require.NoError(t, unit.Rollback(t.Context()))
			}
		})
		settled, err := b.Fail(t.Context(), failure)
		require.NoError(t, err)
		require.Equal(t, store.Settlement{Attempts: 2}, settled)
	})
	t.Run("the mark of a run", func(t *testing.T) {
		t.Parallel()
		b, claims := open(t, dynamodb.Config{}), []dedup.ClaimID{claimOf(t, "1").ID}
		b.overtake(func() {
			_, err := b.another().BeginRuns(t.Context(), billing, claims, true)
			require.NoError(t, err)
		})
		deaths, err := b.BeginRuns(t.Context(), billing, claims, true)
		require.NoError(t, err)
		require.Equal(t, []int{0}, deaths)
	})
	t.Run("the rejection of a call that was unanswered before", func(t *testing.T) {
		t.Parallel()
		b, call := open(t, dynamodb.Config{}), provider.Call{Provider: "bank", Step: "charge", Key: "k", Window: time.Hour}
		lease := b.own("1")
		for range 2 {
			_, err := b.OpenCall(t.Context(), lease, call)
			require.NoError(t, err)
		}
		b.overtake(func() { require.NoError(t, b.another().Extend(t.Context(), lease, time.Hour)) })
		require.NoError(t, b.CloseCall(t.Context(), lease, call, provider.Rejected))
		calls, err := b.Calls(t.Context(), lease.ClaimID)
		require.NoError(t, err)
		require.Equal(t, 1, calls[0].Pending, "the first try may have taken effect")
	})
}

func TestRecord_NeverOutgrowsItsItem(t *testing.T) {
	t.Parallel()
	b, long := open(t, dynamodb.Config{}), strings.Repeat("x", 255)
	lease := b.own("1")
	var err error
	made := 0
	for ; err == nil && made < 400; made++ {
		_, err = b.OpenCall(t.Context(), lease, provider.Call{Provider: long, Step: fmt.Sprintf("%255d", made), Operation: long, Key: long, Reference: long})
	}
	require.ErrorContains(t, err, "calls of this intent take 300000 bytes")
	require.Equal(t, dedup.ClassPermanent, b.Classify(err))
	require.Greater(t, made, 200)

	require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{Answer: store.Answer{Code: 200, Body: make([]byte, 299_000)}}, nil))
	held, err := b.Find(t.Context(), lease.ClaimID, "")
	require.NoError(t, err)
	require.Len(t, held.Answer.Body, 299_000, "it has an item of its own")
}

func TestExtend_DoesNotRaceWithTheCallsOfItsHandler(t *testing.T) {
	t.Parallel()
	const calls = 50
	b := open(t, dynamodb.Config{})
	lease, handler := b.own("1"), make(chan error, 1)
	var opened atomic.Int64
	go func() {
		var err error
		for ; err == nil && opened.Load() < calls; opened.Add(1) {
			_, err = b.OpenCall(t.Context(), lease, provider.Call{Provider: "bank", Step: fmt.Sprint(opened.Load()), Key: "k"})
		}
		handler <- err
	}()
	beats, before := 0, b.wire.Counts()["PutItem"]
	for ; len(handler) == 0; beats++ {
		require.NoError(t, b.Extend(t.Context(), lease, time.Hour))
	}
	require.NoError(t, <-handler)
	require.Less(t, b.wire.Counts()["PutItem"]-before, calls+beats+calls/5, "writes that were refused, and sent again")
}

func TestReleaseLetter_LetsAMessageRunThatIsTooLargeForTheOutbox(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	letter := store.DeadLetter{Consumer: billing, ClaimID: claimOf(t, "1").ID, Topic: "orders", Payload: make([]byte, 500_000)}
	_, err := b.Fail(t.Context(), store.Failure{Claim: claimOf(t, "1"), Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(t, err)
	order := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID(), Who: "ops", Why: "fixed"}}
	_, err = b.Redrive(t.Context(), order)
	require.ErrorContains(t, err, "oncebox dead release")
	require.NoError(t, b.ReleaseLetter(t.Context(), order))
	b.begin("1")
}
