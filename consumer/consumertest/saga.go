package consumertest

import (
	"reflect"
	"slices"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// SagaCase holds a saga and the services that it sends commands to, for one scenario of [SagaSurvives].
type SagaCase[T any] struct {
	// Services are values of *oncebox.Service, the saga's own first. Build them as the programs do, on databases that no
	// other case has used, and don't run them. They may share a database. Required.
	Services []any
	// Saga is the result of oncebox.AddSaga. Key and Data start an instance that completes if nothing goes wrong. Required.
	Saga *saga.Saga[T]
	Key  dedup.Key
	Data T
	// Events has the event for each step that waits for one, by the step's name; see [Value].
	Events map[string]func() *message.Message
	// Provider is the one that leased receivers call, or nil.
	Provider *Provider
	// Effects returns the books: what a completed instance changes, and a rollback must restore, such as the stock and the
	// sum of charges and refunds. Leave out what records a rollback, such as a reversing entry. Required.
	Effects func() any
}

// SagaSurvives runs a saga with its receivers, one move at a time and without a broker. open is called once to record a run
// without faults, and then for each scenario. Each step and each compensation gets duplicates and crashes. Each step is also
// refused, unless it follows the pivot, and its command, its answer or its event comes after the timeout. Its receiver is paused past
// the timeout. And the saga's service is down past the timeout, while the answer or the event lies in its topic: then it must complete.
//
// The instance must complete with the books of the first run, or roll back to the books that it began with. All that the services
// publish goes to their consumers, except messages with a Delay. Timeouts and pauses take no time.
func SagaSurvives[T any](t *testing.T, open func(t *testing.T) SagaCase[T]) {
	t.Helper()
	first := rehearse(t, open(t), mishap{})
	once := first.Effects()
	switch letters := first.letters(); {
	case len(letters) > 0:
		t.Fatalf("Without a fault, consumer %q makes a dead letter: %s", letters[0].Consumer.Name, letters[0].Reason)
	case first.instance.Status != store.SagaCompleted:
		t.Fatalf("Without a fault, the instance %s", first.story())
	case reflect.DeepEqual(once, first.before):
		t.Fatalf("The instance has completed, and nothing shows it. Let SagaCase.Effects return what its steps have done\n\teffects: %v", once)
	}
	run := func(one mishap) (played *stage) {
		t.Helper()
		t.Run(one.String(), func(t *testing.T) {
			t.Helper()
			played = rehearse(t, open(t), one)
			played.judge(once)
		})
		return played
	}
	undone := make(map[place]bool)
	for _, at := range first.visited {
		for _, what := range first.troublesAt(at) {
			cause := mishap{what: what, at: at}
			played := run(cause)
			if played == nil { // it has failed, or the test's -run leaves it out
				continue
			}
			for _, undo := range played.visited {
				if undo.undoing && !undone[undo] {
					undone[undo] = true
					run(mishap{duplicates, undo, &cause})
					run(mishap{crashes, undo, &cause})
				}
			}
		}
	}
}

// place is a step in one direction.
type place struct {
	step    string
	undoing bool
}

func (p place) String() string {
	if p.undoing {
		return "undo " + p.step
	}
	return p.step
}

// trouble is what goes wrong at a step.
type trouble string

const (
	refusal     trouble = "refusal"
	lateCommand trouble = "late command"
	lateAnswer  trouble = "late answer"
	lateEvent   trouble = "late event"
	pause       trouble = "pause"  // of the command's receiver, past the timeout
	outage      trouble = "outage" // of the saga's service, past the timeout, while the answer or the event lies in its topic
	duplicates  trouble = "duplicates"
	crashes     trouble = "crashes"
)

// mishap is a scenario. The zero mishap is a run without faults.
type mishap struct {
	what  trouble
	at    place
	after *mishap // which leads to its place, or nil
}

func (m mishap) String() string { return m.at.String() + "/" + string(m.what) }

// has reports whether the scenario has that trouble at a place.
func (m mishap) has(what trouble, at place) bool {
	return m.what == what && m.at == at || m.after != nil && m.after.has(what, at)
}

// troublesAt returns what can go wrong at a step of a run without faults.
func (s *stage) troublesAt(at place) []trouble {
	all := []trouble{duplicates, crashes}
	if slices.Contains(s.refusable, at) {
		all = append(all, refusal)
	}
	if slices.Contains(s.commanded, at) {
		return append(all, lateCommand, lateAnswer, pause, outage)
	}
	if s.Events[at.step] != nil {
		all = append(all, lateEvent, outage)
	}
	return all
}

// judge compares the books with those that the instance's end calls for. once are those of a run without faults.
func (s *stage) judge(once any) {
	s.t.Helper()
	wanted, advice := once, "It has completed with other books than without a fault. Does a step or a receiver write outside its transaction, or call without a provider key?"
	switch status, harmless := s.instance.Status, s.mishap.after == nil && (s.mishap.what == duplicates || s.mishap.what == crashes || s.mishap.what == outage); {
	case !status.Ended(), status == store.SagaRolledBack && harmless:
		s.t.Errorf("The instance %s", s.story())
		return
	case status == store.SagaRolledBack && s.mishap.what == lateCommand:
		wanted, advice = s.before, "It has rolled back, and the books are not as they were. If the command has run after its compensation, receive both with oncebox.HandleCommand."
	case status == store.SagaRolledBack:
		wanted, advice = s.before, "It has rolled back, and the books are not as they were. Does each compensation undo all of its step, and only through its transaction?"
	}
	if now := s.Effects(); !reflect.DeepEqual(now, wanted) {
		s.t.Errorf("The instance %s\n\t%s\n\teffects: %v\n\twanted:  %v", s.story(), advice, now, wanted)
	}
}
