package saga_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// services are handlers by topic, to which a relay delivers.
type services struct {
	*bed
	mu       sync.Mutex // guards the rest
	handlers map[string]message.HandlerFunc
	held     map[string][]*message.Message // by topic without a handler
}

func (b *bed) services() *services {
	s := &services{bed: b, handlers: make(map[string]message.HandlerFunc), held: make(map[string][]*message.Message)}
	relay, err := outbox.NewRelay(b.store, s, outbox.RelayConfig{PollMax: 10 * time.Millisecond, RetryMin: time.Millisecond, RetryMax: time.Millisecond})
	require.NoError(b, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx) }()
	b.Cleanup(func() { cancel(); require.NoError(b, <-ended) })
	return s
}

// Publish delivers messages; see [outbox.Sink].
func (s *services) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 4, func(one store.Outgoing) error {
		msg := message.NewMessage(one.ID, one.Payload)
		for name, value := range one.Headers {
			msg.Metadata.Set(name, value)
		}
		return s.deliver(one.Topic, msg)
	})
}

func (s *services) deliver(topic string, msg *message.Message) error {
	s.mu.Lock()
	handler := s.handlers[topic]
	if handler == nil {
		s.held[topic] = append(s.held[topic], msg)
	}
	s.mu.Unlock()
	if handler == nil {
		return nil
	}
	_, err := handler(msg)
	return err
}

// serve gives a topic its handler. What it returns goes to the topic of answers.
func (s *services) serve(topic string, by *consumer.Consumer, handle message.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	answers := outbox.NewPublisher(s.store)
	s.handlers[topic] = by.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		made, err := handle(msg)
		for _, answer := range made {
			answer.SetContext(msg.Context())
		}
		if err == nil {
			err = answers.Publish("answers", made...)
		}
		return nil, err
	})
}

// late returns what has come to a topic that nobody served.
func (s *services) late(topic string) *message.Message {
	s.Helper()
	var msg *message.Message
	require.Eventually(s, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.held[topic]) > 0 {
			msg = s.held[topic][0]
		}
		return msg != nil
	}, patience, tick, "nothing came to %s", topic)
	return msg
}

func (b *bed) consumer(name string, by consumer.Keyer) *consumer.Consumer {
	b.Helper()
	made, err := consumer.New(b.store, consumer.Config{Name: name, Key: by, Retention: time.Hour, MaxAttempts: 3, NackDelay: time.Millisecond})
	require.NoError(b, err)
	return made
}

// stock is the service that the saga commands. Its reservations are what it has of them.
type stock struct{ reserving, releasing *consumer.Consumer }

func (s *services) stock() stock {
	return stock{s.consumer("stock.reserve", consumer.KeyFunc(saga.CommandKey)), s.consumer("stock.release", consumer.KeyFunc(saga.CommandKey))}
}

func (s *services) reserves(by stock, refusal string) {
	s.serve("reserve", by.reserving, func(msg *message.Message) ([]*message.Message, error) {
		if refusal != "" {
			return []*message.Message{saga.Refused(msg, refusal)}, nil
		}
		return []*message.Message{saga.Done(msg, []byte("shelf 7"))}, s.run("take")
	})
}

func (s *services) releases(by stock) {
	s.serve("release", by.releasing, saga.Undo(by.reserving, func(msg *message.Message) ([]*message.Message, error) {
		return []*message.Message{saga.Done(msg, nil)}, s.run("put back")
	}))
}

// soon is how long an answer is waited for that nobody gives.
const soon = 20 * time.Millisecond

// commandingSteps reserve by a command.
func (b *bed) commandingSteps(timeout time.Duration) saga.Definition[order] {
	d := b.threeSteps()
	send := func(topic string) func(context.Context, *order) (outbox.Message, error) {
		return func(context.Context, *order) (outbox.Message, error) { return outbox.Message{Topic: topic}, nil }
	}
	d.Steps[1] = saga.Step[order]{
		Name: "stock", Retry: quick, Timeout: timeout,
		Do: saga.Command(send("reserve"), func(_ context.Context, o *order, answer *message.Message) error {
			o.Trail = append(o.Trail, string(answer.Payload))
			return nil
		}),
		Compensate: saga.Command(send("release"), nil),
	}
	return d
}

func (s *services) answersTo(of *saga.Saga[order]) {
	runner := s.desk(of)
	s.serve("answers", s.consumer("checkout.answers", consumer.MessageUUID()), func(msg *message.Message) ([]*message.Message, error) {
		return nil, runner.Answer(msg)
	})
}

// answered runs a saga to its end whose command is refused, unless refusal is empty.
func (b *bed) answered(refusal string) saga.Instance[order] {
	b.Helper()
	services, checkout := b.services(), b.saga(b.commandingSteps(time.Minute))
	services.reserves(services.stock(), refusal)
	services.answersTo(checkout)
	b.start(checkout)
	return b.end(checkout, "order-1")
}

func TestCommand_TheSagaGoesOnWithTheAnswer(t *testing.T) {
	t.Parallel()
	ended := newBed(t).answered("")
	require.Equal(t, store.SagaCompleted, ended.Status)
	require.Equal(t, []string{"reserve", "shelf 7", "confirm"}, ended.Data.Trail)
}

func TestCommand_ARefusalTurnsTheSagaBack(t *testing.T) {
	t.Parallel()
	ended := newBed(t).answered("sold out")
	require.Equal(t, store.SagaRolledBack, ended.Status)
	require.Equal(t, []string{"reserve", "release"}, ended.Data.Trail)
}

func TestCommand_ARefusalArrivesWhateverItsReason(t *testing.T) {
	t.Parallel()
	for reason, header := range map[string]string{
		"a is sold out\nb is unknown": "a is sold out b is unknown",
		"\x00\x7f\xff":                "  \ufffd",
		strings.Repeat("€", 30_000):   strings.Repeat("€", 682),
	} {
		require.Equal(t, header, saga.Refused(message.NewMessage("1", nil), reason).Metadata.Get("oncebox_saga_reason"))
		require.Equal(t, store.SagaRolledBack, newBed(t).answered(reason).Status)
	}
}

func TestCommand_AnswersToCommandsWithoutAnIDHaveTheirOwn(t *testing.T) {
	t.Parallel()
	answer := func(id, step string) string {
		command := message.NewMessage(id, nil)
		command.Metadata = message.Metadata{
			"oncebox_saga": dedup.ClaimID{1}.String(), "oncebox_saga_began": "1", "oncebox_saga_step": step, "oncebox_saga_generation": "1",
		}
		return saga.Done(command, nil).UUID
	}
	require.NotEqual(t, answer("", "reserve"), answer("", "ship"))
	require.Equal(t, answer("", "reserve"), answer("", "reserve"))
	require.Equal(t, dedup.CopyMessageID("1", "answer"), answer("1", "reserve"))
}

// remembering has swept its claims up to a time.
type remembering struct{ swept time.Time }

func (remembering) Forestall(context.Context, dedup.Key) (bool, error) { return true, nil }

func (r remembering) MayHaveForgotten(_ context.Context, since time.Time) (bool, error) {
	return !since.After(r.swept), nil
}

func TestUndo_ReadsWhenAnInstanceWithANamespaceBegan(t *testing.T) {
	t.Parallel()
	command := message.NewMessage("1", nil)
	command.Metadata = message.Metadata{
		"oncebox_saga": dedup.ClaimID{1}.String(), "oncebox_saga_began": "hefg8dts00.df329b24b72ca086", // in 2026
		"oncebox_saga_step": "reserve", "oncebox_saga_generation": "1", "oncebox_saga_undo": "1",
	}
	_, err := saga.Undo(remembering{time.Date(2025, 12, 31, 0, 0, 0, 0, time.UTC)}, func(*message.Message) ([]*message.Message, error) {
		return nil, errors.New("there is nothing to undo")
	})(command)
	require.NoError(t, err)
}

func TestCommand_OneThatIsUndoneBeforeItComesDoesNothing(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	services, checkout := b.services(), b.saga(b.commandingSteps(soon))
	by := services.stock()
	services.releases(by)
	services.answersTo(checkout)
	b.start(checkout)
	require.Equal(t, store.SagaRolledBack, b.end(checkout, "order-1").Status, "no answer came in time")

	command := services.late("reserve")
	services.reserves(by, "")
	require.NoError(t, services.deliver("reserve", command), "acked as a duplicate")
	require.Zero(t, b.ran("take"))
	require.Zero(t, b.ran("put back"))
}

func TestCommand_AnAnswerThatNobodyWaitsForIsKeptWithTheReason(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	services, checkout := b.services(), b.saga(b.commandingSteps(soon))
	services.releases(services.stock())
	services.answersTo(checkout)
	b.start(checkout)
	require.Equal(t, store.SagaRolledBack, b.end(checkout, "order-1").Status)

	late := saga.Done(services.late("reserve"), nil)
	foreign := saga.Done(services.late("reserve"), nil)
	foreign.UUID = "another"
	foreign.Metadata.Set("oncebox_saga", "00000000-0000-0000-0000-000000000001")
	for _, answer := range []*message.Message{late, foreign} {
		require.ErrorIs(t, b.desk(checkout).Answer(answer), errorOf(answer, late))
		require.NoError(t, services.deliver("answers", answer))
	}
	letters, err := b.store.Letters(t.Context(), "checkout.answers", 10)
	require.NoError(t, err)
	require.Len(t, letters, 2)
	for _, letter := range letters {
		require.Equal(t, dedup.ClassPermanent, letter.Class)
		require.NotEmpty(t, letter.Reason)
	}
}

func errorOf(answer, late *message.Message) error {
	if answer == late {
		return saga.ErrNotAwaited
	}
	return store.ErrNoSaga
}

func TestCommand_OneThatCannotBeMadeTurnsTheSagaBack(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.commandingSteps(time.Minute)
	d.Steps[1].Do = saga.Command(func(context.Context, *order) (outbox.Message, error) {
		return outbox.Message{}, dedup.Permanent(errors.New("there is no address"))
	}, nil)
	checkout := b.saga(d)
	b.start(checkout)
	require.Equal(t, store.SagaRolledBack, b.end(checkout, "order-1").Status)
}

func TestCommand_WhatAnAnswerParksIsTold(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.commandingSteps(time.Minute)
	d.Steps[0].Compensate, d.Steps[0].Pivot = saga.Action[order]{}, true
	d.Steps[1].Compensate = saga.Action[order]{}
	checkout := b.saga(d)
	services := b.services()
	services.reserves(services.stock(), "sold out")
	told := make(chan saga.Event, 10)
	runner, err := saga.NewRunner(b.store, saga.RunnerConfig{OnEvent: func(_ context.Context, e saga.Event) { told <- e }}, checkout)
	require.NoError(t, err)
	services.serve("answers", services.consumer("checkout.answers", consumer.MessageUUID()), func(msg *message.Message) ([]*message.Message, error) {
		return nil, runner.Answer(msg)
	})
	b.start(checkout)
	require.Equal(t, store.SagaStuck, b.end(checkout, "order-1").Status, "there is no way back")
	event := <-told
	require.Equal(t, []any{"refused", "stock", store.SagaStuck}, []any{event.What, event.Step, event.Status})
	require.ErrorContains(t, event.Err, "sold out")
}

// Goods that may be on their way are not paid back.
func TestCommand_OneThatIsOutStaysInDoubtWhenItCannotBeSentAgain(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	d := b.threeSteps()
	d.Steps[2] = saga.Step[order]{Name: "ship", Timeout: soon, Do: saga.Command(func(context.Context, *order) (outbox.Message, error) {
		return outbox.Message{Topic: "ship"}, b.run("ship")
	}, nil)}
	b.fail("ship", nil, dedup.Permanent(errors.New("the offer is over")))
	checkout := b.saga(d)
	b.start(checkout)
	started, err := checkout.Start(t.Context(), key("order-1"), order{})
	require.NoError(t, err)
	awaited := func() bool {
		found, err := b.store.FindSaga(t.Context(), started.ID)
		return err == nil && found.Awaiting
	}
	require.Eventually(t, awaited, patience, tick)
	b.store.Advance(time.Hour)
	require.Equal(t, store.SagaUnknown, b.wait(checkout, "order-1").Status)
	require.NoError(t, b.desk(checkout).Retry(t.Context(), started.ID, "ada", "no answer has come"))
	require.Eventually(t, func() bool { return b.ran("ship") == 2 && awaited() }, patience, tick)
	require.Equal(t, store.SagaUnknown, b.wait(checkout, "order-1").Status)
	require.Zero(t, b.ran("refund"))

	answer := saga.Done(b.services().late("ship"), nil)
	require.NoError(t, b.desk(checkout).Answer(answer), "it comes at last")
	require.Equal(t, store.SagaCompleted, b.wait(checkout, "order-1").Status)
}
