package consumertest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// stage plays an instance of a saga in one scenario. It stands in for the broker and for the clock.
type stage struct {
	t       testing.TB
	mishap  mishap
	Events  map[string]func() *message.Message
	Effects func() any
	before  any // the effects before the start

	home     rehearsal.Service // the saga's
	store    saga.Store
	instance store.Saga
	readers  []reader
	outboxes []*sentSince
	posted   map[[2]string]bool // by topic and ID, since services may share an outbox
	mail     []parcel
	late     []parcel // held back until nothing else moves
	unread   []parcel // in the topic of a consumer that is paused or down, until the timer has fired

	// The places that the instance has reached, those from which it could turn back, and those with a command.
	visited, refusable, commanded []place
}

// reader is a consumer of one of the services.
type reader struct {
	*Harness
	topic string
}

// parcel is a message on its way to a consumer.
type parcel struct {
	*message.Message
	to reader
}

// mostMoves is far more than the longest saga takes with all its retries.
const mostMoves = 2000

// rehearse starts an instance, and plays it until nothing moves any more.
func rehearse[T any](t testing.TB, c SagaCase[T], with mishap) *stage {
	t.Helper()
	if len(c.Services) == 0 || c.Effects == nil {
		t.Fatal("consumertest: Services, Saga and Effects of a SagaCase are required")
	}
	s := &stage{t: t, mishap: with, Events: c.Events, Effects: c.Effects, posted: make(map[[2]string]bool)}
	for i, one := range c.Services {
		service, is := one.(rehearsal.Holder)
		if !is {
			t.Fatalf("consumertest: SagaCase.Services has a %T, which is no *oncebox.Service", one)
		}
		parts := partsOf(t, service)
		if s.add(parts, c.Provider); i == 0 {
			s.home = parts
		}
	}
	if s.store, _ = s.home.Store.(saga.Store); c.Saga == nil || len(s.home.Sagas) == 0 {
		t.Fatal("consumertest: SagaCase.Saga must be one of the first service")
	}
	s.before = c.Effects()
	started, err := c.Saga.Start(context.Background(), c.Key, c.Data)
	if must(t, err); started.Joined {
		t.Fatal("consumertest: the database has the instance of an earlier scenario: open a database for each case")
	}
	s.instance.ID = started.ID
	for range mostMoves {
		if !s.move() {
			return s
		}
	}
	t.Fatalf("The instance does not come to an end. It %s", s.story())
	return s
}

// add takes the consumers and the outbox of a service.
func (s *stage) add(service rehearsal.Service, to *Provider) {
	s.t.Helper()
	for _, one := range service.Consumers {
		for _, around := range slices.Backward(one.Guards) {
			one.Handler = around(one.Handler)
		}
		s.readers = append(s.readers, reader{harnessOf(s.t, service, one, to), one.Topic})
	}
	if st := roles.Of(service.Store).Outbox; st != nil {
		s.outboxes = append(s.outboxes, watch(s.t, st))
	}
}

// move makes the next move, and reports whether there was one.
func (s *stage) move() bool {
	s.t.Helper()
	var err error
	s.instance, err = s.store.FindSaga(context.Background(), s.instance.ID)
	must(s.t, err)
	at, resting := place{s.instance.Step, s.instance.Undoing}, s.instance.Status.Ended() || s.instance.Status.Parked()
	arrives := !resting && !slices.Contains(s.visited, at)
	s.collect(at)
	switch {
	case len(s.mail) > 0:
		s.deliverNext()
	case resting:
		s.mail, s.unread, s.late = slices.Concat(s.unread, s.late), nil, nil
		return len(s.mail) > 0
	case arrives:
		s.arrive(at)
	case s.instance.Awaiting && s.sendEvent(at):
	case s.instance.Awaiting && len(s.unread) > 0:
		s.step(false)
		s.mail, s.unread = s.unread, nil
	default: // one that is awaiting times out
		s.step(false)
	}
	return true
}

// arrive does what the scenario has for a step, before that runs.
func (s *stage) arrive(at place) {
	s.t.Helper()
	s.visited = append(s.visited, at)
	runner, err := s.home.NewRunner(s.store, nil)
	must(s.t, err)
	choices, err := runner.Choices(context.Background(), s.instance.ID)
	if must(s.t, err); choices.TurnBack.Err == nil {
		s.refusable = append(s.refusable, at)
	}
	switch {
	case s.mishap.has(refusal, at):
		must(s.t, runner.TurnBack(context.Background(), s.instance.ID, "consumertest", "the step was made to refuse"))
	case s.mishap.has(crashes, at):
		s.step(true)
	}
}

// collect posts what the services have committed, while the instance is at a place.
func (s *stage) collect(at place) {
	s.t.Helper()
	for _, from := range s.outboxes {
		for _, one := range from.messages() {
			msg := message.NewMessage(one.ID, one.Payload)
			if maps.Copy(msg.Metadata, one.Headers); one.Key != "" {
				msg.Metadata[outbox.MetadataKey] = one.Key
			}
			if id := [2]string{one.Topic, one.ID}; !s.posted[id] {
				s.posted[id] = true
				s.post(at, one.Topic, msg, s.wayOf(at, msg))
			}
		}
	}
}

// wayOf returns where the scenario puts a message. It notes the steps that send a command.
func (s *stage) wayOf(at place, msg *message.Message) *[]parcel {
	to, err := address.From(msg.Metadata)
	if err != nil || to.Instance != s.instance.ID || (place{to.Step, to.Undo > 0}) != at {
		return &s.mail
	}
	if !address.IsCommand(msg.Metadata) {
		return s.way(at, lateAnswer, outage)
	}
	s.commanded = append(s.commanded, at)
	if s.mishap.has(pause, at) && msg.Metadata[address.Deadline] != "" { // since timeouts take no time
		msg.Metadata[address.Deadline] = time.Now().Add(-time.Hour).UTC().Format(time.RFC3339)
	}
	return s.way(at, lateCommand, pause)
}

// way is wayOf for a message that one trouble makes late, and another leaves unread.
func (s *stage) way(at place, late, unread trouble) *[]parcel {
	switch {
	case s.mishap.has(late, at):
		return &s.late
	case s.mishap.has(unread, at):
		return &s.unread
	}
	return &s.mail
}

// holds is what a running service knows of its own consumers; see [handle.Links].
func (s *stage) holds(context.Context, handle.Wait) (held, known bool) {
	return s.mishap.what == outage && len(s.unread) > 0, true
}

// post gives a message to each consumer of its topic.
func (s *stage) post(at place, topic string, msg *message.Message, way *[]parcel) {
	s.t.Helper()
	var parcels []parcel
	for _, to := range s.readers {
		if to.topic == topic {
			parcels = append(parcels, parcel{msg, to})
		}
	}
	if _, err := address.From(msg.Metadata); err == nil && len(parcels) == 0 {
		s.t.Fatalf("consumertest: none of SagaCase.Services reads the topic %q, which step %s needs", topic, at.step)
	}
	if s.mishap.has(duplicates, at) { // at once, and again at the very end
		s.late, parcels = append(s.late, parcels...), append(parcels, parcels...)
	}
	*way = append(*way, parcels...)
}

// sendEvent posts the event that a step waits for, and reports whether it had one that is still to be sent.
func (s *stage) sendEvent(at place) bool {
	s.t.Helper()
	var name string
	for _, one := range s.home.Sagas {
		if one.Name == s.instance.Name && one.Awaits[at.step] != "" && !at.undoing {
			name = one.Awaits[at.step]
		}
	}
	id := [2]string{"", at.step} // no topic is empty
	switch {
	case name == "" || s.posted[id]:
		return false
	case s.Events[at.step] == nil:
		s.t.Fatalf("consumertest: step %q waits for an event: add it to SagaCase.Events", at.step)
	}
	s.posted[id] = true
	i := slices.IndexFunc(s.home.Consumers, func(one rehearsal.Consumer) bool { return one.Config.Name == name })
	s.post(at, s.home.Consumers[i].Topic, s.Events[at.step](), s.way(at, lateEvent, outage))
	return true
}

// deliverNext delivers the first message. One that is nacked comes again, behind the others.
func (s *stage) deliverNext() {
	s.t.Helper()
	next := s.mail[0]
	s.mail = s.mail[1:]
	if s.mishap.has(crashes, s.visited[len(s.visited)-1]) {
		for _, fault := range next.to.crashes() {
			next.to.Deliver(next.Message, fault)
		}
	}
	if !next.to.Deliver(next.Message).Acked {
		s.mail = append(s.mail, next)
	}
}

// crashes returns those that the consumer must get over by itself.
func (h *Harness) crashes() []Fault {
	switch {
	case h.recovery != nil && (*h.recovery == consumer.Manual() || *h.recovery == consumer.Abandon()):
		return []Fault{CrashAfterCommit}
	case h.provider != nil:
		return []Fault{CrashAfterCall, CrashBeforeCommit, CrashAfterCommit}
	}
	return []Fault{CrashBeforeCommit, CrashAfterCommit}
}

// step makes the instance due, and has a new runner work on it until its first commit. With crash, the runner dies before that.
func (s *stage) step(crash bool) {
	s.t.Helper()
	ctx, stop := context.WithTimeout(s.home.Within(context.Background()), patience)
	defer stop()
	_, err := s.store.ChangeSaga(ctx, store.SagaLock{ID: s.instance.ID}, func(_ context.Context, found store.Saga) (store.SagaChange, error) {
		return store.SagaChange{
			State: found.SagaState, Definition: found.Definition, Data: found.Data, Reason: found.Reason, Timer: store.SagaTimer{Set: true}, Event: "due",
		}, nil
	})
	must(s.t, err)
	view := oneStep{Store: s.store, of: s.instance, crash: crash, stop: stop}
	all := roles.Of(s.store)
	seen := all.Narrow(view)
	seen.Watched, seen.Distrusting = all.Watched, nil
	view.Carrier = roles.Carry(seen)
	runner, err := s.home.NewRunner(view, s.holds)
	must(s.t, err)
	if must(s.t, runner.Run(ctx)); errors.Is(ctx.Err(), context.DeadlineExceeded) {
		s.t.Fatalf("The instance stands still. It %s", s.story())
	}
}

// oneStep is the store of a runner that stops when it has worked on an instance once.
type oneStep struct {
	saga.Store
	roles.Carrier
	of    store.Saga
	crash bool
	stop  func()
}

// ChangeSaga saves a step; see [store.Sagas]. A runner that gets store.ErrSagaMoved leaves the instance as a dead one would.
func (o oneStep) ChangeSaga(ctx context.Context, lock store.SagaLock, change func(context.Context, store.Saga) (store.SagaChange, error)) (store.Saga, error) {
	if lock.ID != o.of.ID {
		return o.Store.ChangeSaga(ctx, lock, change)
	}
	defer o.stop()
	if !o.crash {
		return o.Store.ChangeSaga(ctx, lock, change)
	}
	_, _ = o.Store.ChangeSaga(ctx, lock, func(ctx context.Context, found store.Saga) (store.SagaChange, error) {
		_, _ = change(ctx, found) // nobody learns how it has ended
		return store.SagaChange{}, errFault
	})
	return store.Saga{}, store.ErrSagaMoved
}

// PostponeSaga gives an instance back; see [store.Sagas].
func (o oneStep) PostponeSaga(ctx context.Context, taken store.TakenSaga, after time.Duration) error {
	if taken.ID == o.of.ID {
		defer o.stop()
	}
	return o.Store.PostponeSaga(ctx, taken, after)
}

// letters returns those of all consumers.
func (s *stage) letters() (all []store.StoredLetter) {
	s.t.Helper()
	for _, one := range s.readers {
		all = append(all, one.Letters()...)
	}
	return all
}

// story tells how the instance has fared, after a subject.
func (s *stage) story() string {
	s.t.Helper()
	var told strings.Builder
	fmt.Fprintf(&told, "is %s, after %v.", s.instance.Status, s.visited)
	if s.instance.Reason != "" {
		told.WriteString("\n\treason: " + s.instance.Reason)
	}
	for _, one := range s.letters() {
		fmt.Fprintf(&told, "\n\tdead letter of %q: %s", one.Consumer.Name, one.Reason)
	}
	if len(s.mail) > 0 {
		fmt.Fprintf(&told, "\n\tdeliveries to %q: %s", s.mail[0].to.config.Name, s.mail[0].to.history())
	}
	return told.String()
}
