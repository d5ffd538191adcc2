package hygiene_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
)

func (s *shop) leased(t *testing.T, name string, recovery consumer.Recovery, change func(*consumer.LeasedConfig)) *consumer.Leased {
	t.Helper()
	config := consumer.LeasedConfig{Config: s.settings(name), Recovery: recovery}
	if change != nil {
		change(&config)
	}
	made, err := consumer.NewLeased(s.store, config)
	require.NoError(t, err)
	return made
}

func keyOf(msg *message.Message) dedup.Key {
	return dedup.Key{Scope: msg.Metadata.Get("account"), ID: msg.Metadata.Get("order")}
}

// die leaves a message as a process does that was killed in its handler.
func (s *shop) die(t *testing.T, name string) *message.Message {
	t.Helper()
	msg := s.order()
	claim, err := dedup.NewClaimID(name, keyOf(msg))
	require.NoError(t, err)
	_, _, err = s.store.Take(t.Context(), store.RecordClaim{
		Claim: store.Claim{ID: claim, Consumer: store.Consumer{Name: name, Retention: consumer.DefaultRetention}}, Key: keyOf(msg), Lease: time.Microsecond,
	})
	require.NoError(t, err)
	return msg
}

// recover leads messages whose process has died along all recovery paths.
func (s *shop) recover(t *testing.T) {
	said := func(finding consumer.Finding, err error) consumer.Recovery {
		return consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) { return finding, err }))
	}
	for name, one := range map[string]struct {
		recovery consumer.Recovery
		acked    bool
	}{
		"parked":      {consumer.Manual(), true},
		"repeated":    {consumer.SafeToRepeat(time.Hour), true},
		"too late":    {consumer.SafeToRepeat(time.Minute + time.Nanosecond), true},
		"given up":    {consumer.Abandon(), true},
		"found":       {said(consumer.TookEffect(store.Answer{Body: []byte(s.Secret("answer"))}, "it is there"), nil), true},
		"refused":     {said(consumer.FailedPermanently(store.Answer{Body: []byte(s.Secret("answer"))}, "it was declined"), nil), true},
		"not there":   {said(consumer.NothingHappened("it is not there"), nil), true},
		"not known":   {said(consumer.Finding{}, nil), false},
		"not reached": {said(consumer.Finding{}, errNoAccount), false},
	} {
		require.Equal(t, one.acked, s.serve(t, s.leased(t, name, one.recovery, nil)).acks(s.die(t, name), returning(nil)), name)
	}

	s.die(t, "asked")
	asking, err := consumer.NewReconciliation(s.leased(t, "asked", consumer.Manual(), nil), consumer.ReconciliationConfig{
		Grace: time.Nanosecond, Ask: consumer.ReconcilerFunc(func(_ context.Context, pending consumer.Pending) (consumer.Finding, error) { panic(pending) }),
	})
	require.NoError(t, err)
	_, err = asking.Once(t.Context())
	require.Error(t, s.Error("reconciliation", err))
}

const endLeases = `UPDATE %s SET locked_until = created_at WHERE status = 'PROCESSING'`

// loseLease has an owner that is taken for dead.
func (s *shop) loseLease(t *testing.T) {
	slow, quick := s.leased(t, "mails", consumer.SafeToRepeat(time.Hour), nil), s.leased(t, "mails", consumer.SafeToRepeat(time.Hour), nil)
	msg := s.order()
	require.False(t, s.serve(t, slow).acks(msg, func(*message.Message) ([]*message.Message, error) {
		s.exec(t, endLeases, "idempotency_store")
		require.True(t, s.serve(t, quick).acks(again(msg), returning(nil)))
		return nil, nil
	}))
}

// pay has handlers that call a provider.
func (s *shop) pay(t *testing.T) {
	bank, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
	require.NoError(t, err)
	t.Cleanup(bank.Close)
	secret := []byte(s.Secret("secret of provider keys"))
	seen := roundTrip(func(request *http.Request) (*http.Response, error) {
		s.Hide("provider key", []byte(request.Header.Get(provider.StripeV1().Header)))
		return http.DefaultTransport.RoundTrip(request)
	})
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Secret: secret, Base: seen})
	require.NoError(t, err)
	charge := func(amount string) work {
		return func(msg *message.Message) ([]*message.Message, error) {
			ctx := provider.WithStep(msg.Context(), "charge")
			request, err := http.NewRequestWithContext(ctx, http.MethodPost, bank.URL+"/v1/charges", strings.NewReader("amount="+amount+"&card="+msg.Metadata.Get("session")))
			require.NoError(t, err)
			request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			request.Header.Set("Authorization", "Bearer "+s.Secret("credentials"))
			answer, err := (&http.Client{Transport: transport}).Do(request)
			if err != nil {
				return nil, provider.Mark(ctx, err)
			}
			_, _ = io.Copy(io.Discard, answer.Body)
			_ = answer.Body.Close()
			if answer.StatusCode >= http.StatusBadRequest {
				return nil, provider.Mark(ctx, errNoAccount)
			}
			return nil, nil
		}
	}
	name := "payments"
	c := s.serve(t, s.leased(t, name, consumer.SafeToRepeat(time.Hour), nil))
	require.True(t, c.acks(s.order(), charge("100")))
	for fault, acked := range map[fakeprovider.Fault]bool{
		fakeprovider.Decline: true, fakeprovider.Invalid: false, fakeprovider.Unauthorized: false, fakeprovider.Break: true, fakeprovider.Transient: false,
		fakeprovider.LoseRequest: false, fakeprovider.LoseAnswer: false,
	} {
		bank.Plan("", fault)
		msg := s.order()
		require.Equal(t, acked, c.acks(msg, charge("100")), fault)
		c.acks(again(msg), charge("200")) // perhaps refused, since it is another call
	}
}

type roundTrip func(*http.Request) (*http.Response, error)

func (r roundTrip) RoundTrip(request *http.Request) (*http.Response, error) { return r(request) }

// answer has callers whose answers are stored, sealed and not.
func (s *shop) answer(t *testing.T) {
	for name, seal := range map[string]consumer.AEAD{"clear": nil, "sealed": s.keys(t)} {
		ask := func(by *consumer.Leased, key dedup.Key, failure error) (consumer.Reply, error) {
			reply, err := by.Do(t.Context(), consumer.Request{Key: key}, func(context.Context) (store.Answer, error) {
				return store.Answer{Code: 201, Header: map[string][]string{"Token": {s.Secret("answer's header")}}, Body: []byte(s.Secret("answer"))}, failure
			})
			return reply, s.Error("Do", err)
		}
		with := func(change func(*consumer.LeasedConfig)) *consumer.Leased {
			return s.leased(t, name, consumer.Manual(), func(config *consumer.LeasedConfig) {
				config.Answers.Encryption, config.OwnerBound = seal, true
				if change != nil {
					change(config)
				}
			})
		}
		by, key := with(nil), keyOf(s.order())
		for range 2 {
			reply, err := ask(by, key, nil)
			require.NoError(t, err)
			require.NotEmpty(t, reply.Answer.Body)
		}
		_, err := ask(by, dedup.Key{Scope: s.Secret("scope"), ID: key.ID}, nil)
		require.ErrorIs(t, err, consumer.ErrForeignKey)
		_, err = by.Lookup(t.Context(), keyOf(s.order()))
		require.ErrorIs(t, s.Error("Lookup", err), consumer.ErrUnknownKey)
		failed := keyOf(s.order())
		for range 2 {
			_, err = ask(by, failed, dedup.Permanent(errNoAccount))
			require.Error(t, err)
		}
		unknown := keyOf(s.order())
		_, err = ask(by, unknown, errNoAccount)
		require.Error(t, err)
		_, err = ask(by, unknown, errNoAccount)
		require.ErrorIs(t, err, consumer.ErrUnresolved)
		_, err = ask(by, dedup.Key{Scope: key.Scope, ID: " " + s.Secret("key")}, nil)
		require.ErrorIs(t, err, dedup.ErrInvalidKey)

		if seal != nil { // with other keys
			seal = s.keys(t)
			reply, err := ask(with(nil), key, nil)
			require.NoError(t, err)
			require.Equal(t, store.OmittedKey, reply.Answer.Omitted)
		}
		flooded := with(func(config *consumer.LeasedConfig) { config.NewKeys = 1 })
		_, err = ask(flooded, dedup.Key{Scope: key.Scope, ID: s.Secret("key")}, nil)
		require.ErrorIs(t, err, store.ErrFlooded)
	}
}
