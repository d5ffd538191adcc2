package oncebox

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/msgtype"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// AddSaga adds a saga, whose instances the service runs. Start one from a handler with the result's Start. If the
// definition is wrong, the result is nil, and Run says why.
func AddSaga[T, Tx any](s *Service[Tx], definition saga.Definition[T]) (added *saga.Saga[T]) {
	s.add(func() (err error) {
		st, can := s.db.store.(saga.Store)
		if !can {
			s.wrongSaga = true
			return mistake.Within(fmt.Sprintf("saga %q", definition.Name), lackForSagas(s.db.roles))
		}
		if added, err = saga.New(st, definition); err == nil {
			s.sagas, s.sagaFacts = append(s.sagas, added), append(s.sagaFacts, factsOf(definition))
		}
		s.wrongSaga = s.wrongSaga || err != nil
		return mistake.Within(fmt.Sprintf("saga %q", definition.Name), reasons(err))
	})
	return added
}

// Performer returns a leased consumer for the steps of sagas; see saga.Leased. Only earlier calls of
// [Service.Configure] apply to it. If its settings are wrong, the result is nil, and Run says why.
func (s *Service[Tx]) Performer(name string, recovery consumer.Recovery) (made saga.Performer) {
	s.add(func() error {
		settings, wrong := s.settingsOf(name, &recovery)
		settings.Key = consumer.NoMessages()
		if settings.Isolation > sql.LevelReadCommitted {
			wrong = errors.Join(wrong, errLevelOfSteps)
		}
		leased, err := consumer.NewLeased(s.db.store, settings.LeasedConfig)
		if err == nil {
			made = leased
		}
		s.performs = append(s.performs, name)
		return mistake.Within(mistake.Consumer(name), wrong, reasons(err))
	})
	return made
}

// SagaAnswers adds a consumer of that name, which takes the answers to the commands of the service's sagas from a
// topic. Commands name that topic, so one receiver can serve the sagas of many services.
func (s *Service[Tx]) SagaAnswers(name, topic string) {
	s.subscribe(name, topic, nil, false, handler{of: reflect.TypeFor[*message.Message](), takes: answers, run: func(ctx context.Context, answer reflect.Value) error {
		runner, err := s.runner()
		if err != nil {
			return err
		}
		msg := msgtype.As[*message.Message](answer)
		msg.SetContext(ctx)
		return waitsIfEarly(runner.Answer(msg))
	}})
}

func (c *core) newRunner() (*saga.Runner, error) {
	st, can := c.db.store.(saga.Store)
	if !can {
		return nil, lackForSagas(c.db.roles)
	}
	return c.runnerOn(st, c.holdsTimeout)
}

// runnerOn returns a runner of all sagas. holds is [handle.Links].Holds.
func (c *core) runnerOn(st saga.Store, holds func(context.Context, handle.Wait) (held, known bool)) (*saga.Runner, error) {
	config := c.config.Sagas
	config.Logger, config.OnEvent = cmp.Or(config.Logger, c.config.Logger), both(c.monitor.ofSagas(), config.OnEvent)
	config.AnswerTopic, config.Tracer = c.answerTopic(), cmp.Or(config.Tracer, c.config.Tracer)
	runner, err := saga.NewRunner(st, config, c.sagas...)
	if err == nil {
		links := handle.LinksOf(runner)
		links.Holds, links.Claim, links.Replays = holds, c.claimAlso, c.replaysAnswers
	}
	return runner, err
}

// Step returns an action that writes in tx, which commits with the instance's progress. It is [saga.Local], and may [Publish].
func Step[T, Tx any](s *Service[Tx], run func(ctx context.Context, tx Tx, data *T) error) saga.Action[T] {
	if run == nil {
		return saga.Local[T](nil)
	}
	return saga.Local(func(ctx context.Context, data *T) error {
		return s.inTx(ctx, func(tx Tx) error { return run(ctx, tx, data) })
	})
}

// Send returns an action that sends a command to a topic, and waits for its answer; see [HandleCommand]. The command is encoded
// as by [Publish]. The service does not start without [Service.SagaAnswers], or Config.Sagas.AnswerTopic if another process
// takes the answers.
func Send[T, C, Tx any](s *Service[Tx], topic string, command func(data *T) C) saga.Action[T] {
	return commandOf(&s.core, topic, command, nil)
}

// Request is [Send] for a command with a result, from which take copies what the saga needs. An answer whose result is missing or
// does not fit becomes a dead letter, which holds the step's timeout until it is redriven or dropped.
func Request[T, C, R, Tx any](s *Service[Tx], topic string, command func(data *T) C, take func(data *T, result R)) saga.Action[T] {
	if take == nil {
		return Send(s, topic, command)
	}
	return commandOf(&s.core, topic, command, func(_ context.Context, data *T, answer *message.Message) error {
		result, err := msgtype.DecodeResult[R](&s.types, answer.Payload)
		if err == nil {
			take(data, result)
		}
		return unavailable.OrPermanent(err)
	})
}

func commandOf[T, C any](c *core, topic string, command func(*T) C, receive func(context.Context, *T, *message.Message) error) saga.Action[T] {
	c.add(func() error {
		return mistake.Within(fmt.Sprintf("command %v", reflect.TypeFor[C]()), store.Message{Topic: topic}.Validate(store.DefaultMaxMessageBytes))
	})
	if command == nil {
		return saga.Command[T](nil, nil)
	}
	made := saga.Command(func(ctx context.Context, data *T) (outbox.Message, error) {
		return scope{of: c}.encode(ctx, topic, command(data), nil)
	}, receive)
	facts := handle.Of(&made)
	facts.Topic = topic
	return made
}

// Await returns an action that waits for an event, until the Timeout of its step. The saga then turns back, once the events that have
// reached the broker by then are handled. It adds a consumer of
// that name, which takes events of type E from a topic as [Handle] does. Several steps of a saga may share it.
// An event moves one step: the first that waits for its type, is not done, and whose key names the instance.
//
// key returns the key with which the event's instance was started, or the zero Key if the event is for none, which acks it. take
// copies what the saga needs, and may be nil. If its error is marked by [dedup.Permanent], the saga turns back. Other errors are retried.
//
// An early event waits in the database, and takes effect within 30 s after its step is reached. One without an instance is retried
// like a failure. That and a late one end as dead letters. The step needs no Compensate, and has none run if it times out.
func Await[T, E, Tx any](s *Service[Tx], name, topic string, key func(event E) dedup.Key, take func(data *T, event E) error) saga.Action[T] {
	of := reflect.TypeFor[E]()
	event := &handle.Event{
		Source: sourceOf(name, topic, of),
		Key:    func(event reflect.Value) dedup.Key { return key(msgtype.As[E](event)) },
		Take: func(data any, event reflect.Value) error {
			if typed, is := data.(*T); is && take != nil {
				return take(typed, msgtype.As[E](event))
			}
			return nil
		},
	}
	var known bool // from another step, or another version of the saga
	s.add(func() error {
		sub := s.subscriberOf(name)
		known = sub != nil && sub.topic == topic && sub.takes() == events && slices.ContainsFunc(sub.handlers, func(one handler) bool { return msgtype.Base(one.of) == msgtype.Base(of) })
		return nil
	})
	if !known || key == nil {
		s.subscribe(name, topic, nil, key == nil, handler{of: of, takes: events, run: func(ctx context.Context, value reflect.Value) error {
			return s.deliverEvent(ctx, event.Source, value)
		}})
	}
	made := saga.Command[T](nil, nil)
	*handle.Of(&made) = handle.Facts{Event: event}
	return made
}

func sourceOf(consumer, topic string, of reflect.Type) handle.Source {
	return handle.Source{Consumer: consumer, Topic: topic, Type: msgtype.Base(of)}
}

// deliverEvent gives an event to its instance, or has it come again.
func (c *core) deliverEvent(ctx context.Context, from handle.Source, event reflect.Value) error {
	runner, err := c.runner()
	if err == nil {
		err = handle.LinksOf(runner).Deliver(ctx, from, event)
	}
	switch {
	case !errors.Is(err, store.ErrNoSaga):
		return waitsIfEarly(err)
	case c.mayStartLate():
		return engine.Waits(errors.New("it has no instance, and a consumer that may start one is paused or behind"), servicestate.BusyEvery)
	}
	return engine.Stray(err, c.retentionFor(from))
}

// claimAlso is [handle.Links].Claim.
func (c *core) claimAlso(ctx context.Context, key dedup.Key) (first bool, err error) {
	inside, _ := ctx.Value(scopeKey{}).(scope)
	claim := store.Claim{Consumer: store.Consumer{Name: inside.by.name, Retention: inside.by.retention()}, Scope: key.Scope}
	if claim.ID, err = dedup.NewClaimID(inside.by.name, key); err != nil {
		return false, err
	}
	held, err := c.db.roles.Inbox.ClaimAlso(ctx, claim)
	return held == nil && err == nil, err
}

// lateness is [engine.Service].Failure for a consumer of [Await].
func (w *wired) lateness(ctx context.Context, from feedback.Envelope) error {
	runner, noRunner := w.scope.of.runner()
	index, event, unread := w.open(&message.Message{UUID: from.ID, Metadata: from.Metadata, Payload: from.Payload})
	if noRunner != nil || unread != nil {
		return nil //nolint:nilerr // the letter keeps its general reason
	}
	return handle.LinksOf(runner).Lateness(ctx, sourceOf(w.name, w.topic, w.handlers[index].of), event)
}

// retentionFor returns the longest among the versions of the saga that waits for the events of a source.
func (c *core) retentionFor(from handle.Source) (longest time.Duration) {
	for _, one := range c.sagaFacts {
		if slices.Contains(one.sources, from) {
			longest = max(longest, cmp.Or(one.retention, defaults.SagaRetention))
		}
	}
	return longest
}

// mayStartLate reports whether a consumer of the program's own handlers is paused or behind.
func (c *core) mayStartLate() bool {
	r := c.running.Load()
	return r != nil && slices.ContainsFunc(r.wired, func(one *wired) bool {
		return one.takes() != events && one.takes() != answers && one.contract.IsBehind()
	})
}

// orderOfEvents returns the ordering keys for a consumer of [Await]. By them a timeout finds the deferred events of its step.
func (c *core) orderOfEvents(w *wired) func(*message.Message) string {
	return func(msg *message.Message) string {
		return w.dispatcher.OrderingKeyBy(msg, func(index int, event reflect.Value) string {
			runner, err := c.runner()
			if err != nil {
				return ""
			}
			return handle.LinksOf(runner).OrderingKey(sourceOf(w.name, w.topic, w.handlers[index].of), event)
		})
	}
}

// keyOfAnswer is its ID. Receivers of v0.5.0 and earlier give both outcomes of a command the same.
func keyOfAnswer(answer *message.Message) (dedup.Key, error) {
	key, err := consumer.MessageUUID().Key(answer)
	if err == nil && answer.Metadata[address.Outcome] == address.Refused {
		key.ID = dedup.CopyMessageID(key.ID, address.Refused)
	}
	return key, err
}

func waitsIfEarly(err error) error {
	if early, is := errors.AsType[*handle.EarlyError](err); is {
		return engine.Waits(early, early.After)
	}
	return err
}

// fitEvents returns what is wrong with a consumer of [Await].
func (c *core) fitEvents(w *wired) error {
	var wrong []error
	for _, one := range w.handlers {
		isAwaited := func(of sagaFacts) bool { return slices.Contains(of.sources, sourceOf(w.name, w.topic, one.of)) }
		if !c.wrongSaga && !slices.ContainsFunc(c.sagaFacts, isAwaited) {
			wrong = append(wrong, fmt.Errorf("Await: no step of a saga waits for %v", one.of))
		}
	}
	if w.settings.NoDefer || w.settings.Mode == dedup.Observe {
		wrong = append(wrong, errors.New("Await: an early event waits in the database, so set neither NoDefer nor Observe"))
	}
	return errors.Join(wrong...)
}

// sagaFacts is what a service must know about a definition.
type sagaFacts struct {
	name       string
	retention  time.Duration // zero for the default
	commands   bool          // it sends some
	sources    []handle.Source
	awaits     map[string]string // the consumer of each step that waits for an event
	version    int
	performers []servicestate.Performer
}

func factsOf[T any](definition saga.Definition[T]) sagaFacts {
	all, actions := sagaFacts{name: definition.Name, retention: definition.Retention, awaits: make(map[string]string)}, []saga.Action[T]{definition.RolledBack}
	all.version = max(definition.Version, 1)
	all.notePerformer("compensation rolled-back", handle.Of(&definition.RolledBack).Performer)
	for _, step := range definition.Steps {
		actions = append(actions, step.Do, step.Compensate)
		all.notePerformer("step "+step.Name, handle.Of(&step.Do).Performer)
		all.notePerformer("compensation "+step.Name, handle.Of(&step.Compensate).Performer)
		if event := handle.Of(&step.Do).Event; event != nil {
			all.awaits[step.Name] = event.Source.Consumer
		}
	}
	for _, action := range actions {
		facts := handle.Of(&action)
		if all.commands = all.commands || facts.Commands; facts.Event != nil {
			all.sources = append(all.sources, facts.Event.Source)
		}
	}
	return all
}

// notePerformer adds the performer of an action, if that is a leased consumer.
func (f *sagaFacts) notePerformer(action string, by any) {
	if leased, is := by.(*consumer.Leased); is {
		f.performers = append(f.performers, servicestate.Performer{Saga: f.name, Version: f.version, Action: action, Name: engine.CoreOf(leased).Name()})
	}
}

// answerTopic returns the topic that the service's commands name, or "".
func (c *core) answerTopic() string {
	topic := c.config.Sagas.AnswerTopic
	for _, one := range c.consumers {
		if topic == "" && one.takes() == answers {
			topic = one.topic
		}
	}
	return topic
}

const answerAdvice = "add SagaAnswers, or set Config.Sagas.AnswerTopic if another process takes the answers"

// checkSagas returns the mistakes of the service's sagas together.
func (c *core) checkSagas() error {
	if len(c.sagas) == 0 {
		if !c.wrongSaga && slices.ContainsFunc(c.consumers, func(one *subscriber) bool { return one.takes() == answers }) {
			return errors.New("SagaAnswers: the service has no saga")
		}
		return nil
	}
	_, wrong := c.newRunner()
	for _, one := range c.sagaFacts {
		if one.commands && c.answerTopic() == "" {
			wrong = errors.Join(wrong, fmt.Errorf("saga %q: it sends commands, and can get no answers: %s", one.name, answerAdvice))
		}
	}
	return wrong
}
