package consumer_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
)

var created = store.Answer{
	Code: 201, Header: map[string][]string{"Location": {"/payments/1"}, "X-Odd": {"a", "\xff"}}, Body: []byte("{\"id\": 1}\x00"),
}

// ask sends a request of a user.
func (b *leasedBed) ask(user, id string, fail error) (consumer.Reply, error) {
	return b.Do(b.t.Context(), consumer.Request{Key: dedup.Key{Scope: user, ID: id}}, func(context.Context) (store.Answer, error) {
		b.charges.Add(1)
		return created, fail
	})
}

func TestDo_DuplicatesGetTheStoredAnswer(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	first, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	require.Equal(t, consumer.Reply{Verdict: dedup.Proceed, Answer: created, Recorded: true}, first)
	second, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	require.Equal(t, consumer.Reply{Verdict: dedup.Replay, Answer: created}, second)
	b.charged(1)
}

func TestDo_APermanentFailureIsAnsweredAgain(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	declined := errors.New("card declined")
	_, err := b.ask("ada", "1", dedup.Permanent(declined))
	require.ErrorIs(t, err, declined)
	reply, err := b.ask("ada", "1", nil)
	require.ErrorIs(t, err, consumer.ErrFailedBefore)
	require.Equal(t, created, reply.Answer)
	b.charged(1)
}

func TestDo_TellsHowLongAnotherIsAtWork(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	_, err := b.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: "ada", ID: "1"}}, func(context.Context) (store.Answer, error) {
		_, err := b.ask("ada", "1", nil)
		require.ErrorIs(t, err, consumer.ErrBusy)
		require.InDelta(t, 30, dedup.DelayOf(err).Seconds(), 1)
		_, err = b.Lookup(t.Context(), dedup.Key{Scope: "ada", ID: "1"})
		require.ErrorIs(t, err, consumer.ErrBusy)
		return store.Answer{}, nil
	})
	require.NoError(t, err)
	b.charged(0)
}

func TestDo_ADuplicateThatIsTurnedAwayChangesNothing(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	_, err := b.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: "1"}}, func(context.Context) (store.Answer, error) {
		before := b.record("1").Record
		_, err := b.ask(dedup.Global, "1", nil)
		require.ErrorIs(t, err, consumer.ErrBusy)
		require.Equal(t, before, b.record("1").Record)
		return created, nil
	})
	require.NoError(t, err, "its owner still owns it")
}

func TestDo_UnknownOutcomeIsSaid(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	_, err := b.ask("ada", "1", errDown)
	require.ErrorIs(t, err, errDown)
	for range 2 {
		_, err = b.ask("ada", "1", nil)
		require.ErrorIs(t, err, consumer.ErrUnresolved)
	}
	b.charged(1)
	require.Empty(t, b.letters(), "there is no message to keep")
}

func TestDo_EachScopeHasKeysOfItsOwn(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	for _, user := range []string{"ada", "bob"} {
		_, err := b.ask(user, "1", nil)
		require.NoError(t, err)
	}
	b.charged(2)
}

func TestDo_AKeyBelongsToItsOwnerWhenBound(t *testing.T) {
	t.Parallel()
	for _, withheld := range []bool{false, true} {
		b := setupLeased(t, func(config *consumer.LeasedConfig) { config.OwnerBound, config.WithholdKeys = true, withheld })
		_, err := b.ask("ada", "1", nil)
		require.NoError(t, err)
		_, err = b.ask("bob", "1", nil)
		require.ErrorIs(t, err, consumer.ErrForeignKey)
		_, foreign := b.Lookup(t.Context(), dedup.Key{Scope: "bob", ID: "1"})
		_, absent := b.Lookup(t.Context(), dedup.Key{Scope: "bob", ID: "2"})
		require.ErrorIs(t, foreign, consumer.ErrUnknownKey)
		require.Equal(t, absent, foreign, "nobody learns that a key is in use")
		own, err := b.Lookup(t.Context(), dedup.Key{Scope: "ada", ID: "1"})
		require.NoError(t, err)
		require.Equal(t, created, own.Answer)
		b.charged(1)
	}
}

func TestDo_ManyNewKeysOfOneScopeWait(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.NewKeys = 2 })
	for _, id := range []string{"1", "2"} {
		_, err := b.ask("ada", id, nil)
		require.NoError(t, err)
	}
	_, err := b.ask("ada", "3", nil)
	require.ErrorIs(t, err, store.ErrFlooded)
	require.Equal(t, time.Minute, dedup.DelayOf(err))
	_, err = b.ask("ada", "1", nil)
	require.NoError(t, err, "a duplicate is answered")
	for _, scope := range []string{"bob", dedup.Global, dedup.Global, dedup.Global} {
		_, err = b.ask(scope, rand.Text(), nil)
		require.NoError(t, err)
	}
	b.store.Advance(time.Minute)
	_, err = b.ask("ada", "3", nil)
	require.NoError(t, err)
}

func TestDo_KeepsOfAnswersWhatItIsTold(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		answers consumer.AnswerConfig
		want    store.Answer
	}{
		"all":                 {consumer.AnswerConfig{}, created},
		"code":                {consumer.AnswerConfig{Policy: consumer.KeepCode}, store.Answer{Code: 201, Omitted: store.OmittedByPolicy}},
		"nothing":             {consumer.AnswerConfig{Policy: consumer.KeepNothing}, store.Answer{Omitted: store.OmittedByPolicy}},
		"encrypted":           {consumer.AnswerConfig{Encryption: &xor{}}, created},
		"larger than allowed": {consumer.AnswerConfig{MaxBytes: 3}, store.Answer{Code: 201, Omitted: store.OmittedSize}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Answers = c.answers })
			_, err := b.ask("ada", "1", nil)
			require.NoError(t, err)
			reply, err := b.ask("ada", "1", nil)
			require.NoError(t, err)
			if c.want.Omitted == store.OmittedSize {
				require.Len(t, reply.Answer.Digest, 32)
				reply.Answer.Digest = nil
			}
			require.Equal(t, c.want, reply.Answer)
		})
	}
}

func TestDo_AnswersAreForgottenBeforeTheirRecords(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Answers.For = time.Hour })
	_, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	b.store.Advance(time.Hour)
	reply, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	require.Equal(t, store.Answer{Code: 201, Omitted: store.OmittedAge}, reply.Answer)
	b.charged(1)
}

func TestDo_AnEncryptedAnswerNeedsItsKeyAndItsClaim(t *testing.T) {
	t.Parallel()
	cipher := &xor{}
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Answers.Encryption = cipher })
	_, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	claim, err := dedup.NewClaimID("billing", dedup.Key{Scope: "ada", ID: "1"})
	require.NoError(t, err)
	held, err := b.store.Find(t.Context(), claim, "")
	require.NoError(t, err)
	require.False(t, bytes.Contains(held.Answer.Body, []byte("id")))
	require.Nil(t, held.Answer.Header)
	cipher.broken = true
	reply, err := b.ask("ada", "1", nil)
	require.NoError(t, err, "the effect is not repeated for that")
	require.Equal(t, store.Answer{Code: 201, Omitted: store.OmittedKey}, reply.Answer)
	b.charged(1)
}

func TestDo_AnAnswerThatCanNotBeEncryptedKeepsNoRecordOpen(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.Answers.Encryption = &xor{broken: true} })
	first, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	require.Equal(t, created, first.Answer)
	second, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	require.Equal(t, store.Answer{Code: 201, Omitted: store.OmittedByPolicy}, second.Answer)
	b.charged(1)
}

// xor is no encryption, but bound to its associated data like one.
type xor struct{ broken bool }

func (x *xor) Encrypt(plain, associated []byte) ([]byte, error) {
	if x.broken {
		return nil, errors.New("no such key")
	}
	return x.mix(plain, associated), nil
}

func (x *xor) mix(plain, associated []byte) []byte {
	mixed := make([]byte, len(plain))
	for i := range plain {
		mixed[i] = plain[i] ^ associated[i%len(associated)] ^ 0x55
	}
	return mixed
}

func (x *xor) Decrypt(mixed, associated []byte) ([]byte, error) {
	if x.broken {
		return nil, errors.New("no such key")
	}
	return x.mix(mixed, associated), nil
}

func TestLeased_MessagesOfOneScopeDoNotWaitUnlessTold(t *testing.T) {
	t.Parallel()
	for limit, waits := range map[int]bool{0: false, 1: true} {
		b := setupLeased(t, func(config *consumer.LeasedConfig) {
			config.NewKeys = limit
			config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
				return dedup.Key{Scope: "tenant", ID: msg.Metadata.Get("order_id")}, nil
			})
		})
		for i := range engine.DefaultNewKeys + 1 {
			msg := order(fmt.Sprint(i))
			consumer.WithNackDelay(msg) // the broker keeps it away
			_, err := b.Middleware(b.charge)(msg)
			if waits && i > 0 {
				require.ErrorIs(t, err, store.ErrFlooded)
				break
			}
			require.NoError(t, err)
		}
	}
}
