//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// textInputs are names and other texts, and what operators bring.
func textInputs() []input {
	text := func(use func(text string) work) func(int) work {
		return func(size int) work { return use(strings.Repeat("x", size)) }
	}
	return []input{
		{row: "key", name: "bytes", usual: 6500, of: func(size int) work { return claim("", strings.Repeat("é", size/2)) }},
		{row: "scope", name: "bytes", usual: 12, of: text(func(scope string) work { return claim(scope, "") })},
		{row: "user's name as a scope", name: "bytes", usual: 6500, of: func(size int) work { return claim(strings.Repeat("é", size/2), "") }},
		{row: "name of a consumer", name: "bytes", usual: 12, of: text(named)},
		{row: "namespace", name: "bytes", usual: 12, of: text(inNamespace)},
		{row: "topic", name: "bytes of ID and ordering key", usual: 25, of: text(func(id string) work { return send(store.Message{ID: id, Key: id}) })},
		{row: "inherited trace context", name: "bytes", usual: 800, of: text(passOn)},
		{row: "redriven letter", name: "bytes", usual: 99_000, of: text(func(payload string) work { return redrive(payload, "ada") })},
		{row: "operator's name and reason", name: "bytes", usual: 25, of: text(func(who string) work { return redrive("", who) })},
		{row: "error text of a letter or saga", name: "bytes", usual: 2000, of: text(failWith)},
		{row: "step and operation of a call", name: "bytes", usual: 12, of: text(func(step string) work { return call(step, "{}") })},
		{row: "keyset", name: "keys", usual: 20, of: openKeyset},
		{row: "`Idempotency-Key`", name: "bytes", usual: 25, of: withKey},
		{row: "challenge", name: "bytes", usual: 100, of: text(challenge)},
	}
}

func claim(user, id string) work {
	return func(context.Context) error {
		_, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.ScopeOf("u" + user), ID: "k" + id})
		return err
	}
}

func named(name string) work {
	return func(ctx context.Context) error {
		billing, err := consumer.New(memory.New(), consumer.Config{Name: name, Key: consumer.NoMessages()})
		if err == nil {
			_, err = billing.Do(ctx, someKey, func(context.Context) error { return nil })
		}
		return err
	}
}

// inNamespace opens a store, which connects to nothing until it is used.
func inNamespace(namespace string) work {
	return func(ctx context.Context) error {
		pool, err := pgxpool.New(ctx, "host=127.0.0.1")
		if err != nil {
			return err
		}
		defer pool.Close()
		_, err = postgres.New(pool, postgres.Config{Namespace: namespace})
		return err
	}
}

// consume gives a message to a consumer's handler.
func consume(ctx context.Context, st *memory.Store, msg *message.Message, handle func(ctx context.Context) error) error {
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order")})
	if err != nil {
		return err
	}
	msg.SetContext(ctx)
	msg.Metadata.Set("order", "1")
	_, err = billing.Middleware(func(msg *message.Message) ([]*message.Message, error) { return nil, handle(msg.Context()) })(msg)
	return err
}

// passOn publishes from the handler of a message with a correlation ID.
func passOn(id string) work {
	return func(ctx context.Context) error {
		st, msg := memory.New(), message.NewMessage("1", nil)
		msg.Metadata.Set("correlation_id", id)
		return consume(ctx, st, msg, func(ctx context.Context) error {
			return outbox.NewPublisher(st).Publish("invoices", message.NewMessageWithContext(ctx, "", nil))
		})
	}
}

func failWith(reason string) work {
	return func(ctx context.Context) error {
		return consume(ctx, memory.New(), message.NewMessage("1", nil), func(context.Context) error { return dedup.Permanent(errors.New(reason)) })
	}
}

// bury stores a dead letter, and returns its ID.
func bury(ctx context.Context, st store.Inbox, payload string) ([16]byte, error) {
	billing := store.Consumer{Name: "billing", Retention: time.Hour}
	id, unfit := dedup.NewClaimID(billing.Name, dedup.Key{Scope: dedup.Global, ID: fmt.Sprint(len(payload))})
	letter := store.DeadLetter{
		Consumer: billing, ClaimID: id, Class: dedup.ClassTransient, Reason: "failed", Topic: "orders", MessageID: "1", Payload: []byte(payload),
	}
	_, err := st.Fail(ctx, store.Failure{Claim: store.Claim{ID: id, Consumer: billing}, Class: letter.Class, MaxAttempts: 1, Letter: letter})
	return letter.ID(), errors.Join(unfit, err)
}

func redrive(payload, who string) work {
	return func(ctx context.Context) error {
		st := memory.New()
		letter, err := bury(ctx, st, payload)
		if err == nil {
			_, err = st.Redrive(ctx, store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter, Who: who, Why: who}})
		}
		return err
	}
}

// answers returns an error unless a request gets 200, with a text in the body.
func answers(handler http.Handler, request *http.Request, text string) error {
	answer := httptest.NewRecorder()
	if handler.ServeHTTP(answer, request); answer.Code != http.StatusOK || !strings.Contains(answer.Body.String(), text) {
		return fmt.Errorf("status %d, with %d bytes", answer.Code, answer.Body.Len())
	}
	return nil
}

func withKey(size int) work {
	key := rand.Text()
	for len(key) < size {
		key += rand.Text()
	}
	key = key[:max(size, 25)] // shorter ones are refused as predictable
	return func(ctx context.Context) error {
		guard, err := open(guardDoor)
		if err != nil {
			return err
		}
		request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", http.NoBody)
		request.Header.Set("Idempotency-Key", key)
		return answers(guard, request, "")
	}
}

func challenge(text string) work {
	return func(ctx context.Context) error {
		door, err := open("MicrosoftGraph")
		if err != nil {
			return err
		}
		return answers(door, httptest.NewRequestWithContext(ctx, http.MethodPost, "/?validationToken="+text, http.NoBody), text)
	}
}

// openKeyset parses a keyset, and decrypts what its oldest key has encrypted.
func openKeyset(count int) work {
	var text string
	var secret []byte
	keys, unfit := sealed.New()
	if unfit == nil {
		secret, unfit = keys.Encrypt([]byte("answer"), nil)
	}
	for ; unfit == nil && count > 1; count-- {
		keys, unfit = keys.Rotate()
	}
	if unfit == nil {
		text, unfit = keys.Reveal()
	}
	return func(context.Context) error {
		parsed, err := sealed.Parse(text)
		if err == nil {
			_, err = parsed.Decrypt(secret, nil)
		}
		return errors.Join(unfit, err)
	}
}
