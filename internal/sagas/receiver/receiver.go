// Package receiver is the side of a service that takes a saga's commands: it answers them, and keeps a command from running after
// its compensation.
//
//	receiver.go  the handlers of oncebox.HandleCommand and HandleCommandLeased
//	guard.go     handlers that answer by themselves
package receiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/ending"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// Receiver is a consumer whose key is saga.CommandKey. It is safe for concurrent use.
type Receiver struct {
	// Consumer is its name and its retention, and Engine the consumer itself.
	Consumer store.Consumer
	Engine   engine.Holder
	// Store is the consumer's. Results keeps the results of commands, and is nil unless [Receiver.Receive] is used.
	Store   *roles.Store
	Results store.Sagas
	// Patient means that a compensation may wait for an unknown outcome without a limit, since it holds up no other message.
	Patient bool
	// AnswerTopic is for commands that name none. It may be empty.
	AnswerTopic string
	// Within returns the context in which the program writes and publishes for a command, given one with a transaction.
	Within func(ctx context.Context, command *message.Message) context.Context
	// Publish stores an answer in the transaction of such a context. CheckTopic returns why it would refuse a topic, or nil.
	Publish    func(ctx context.Context, topic string, answer *message.Message) error
	CheckTopic func(topic string) error
	// StoreNow estimates the time of the store's clock, without I/O.
	StoreNow func() time.Time

	borrowing sync.Mutex // see forestall
}

// Handler is the program's function for a command, or for its compensation.
type Handler struct {
	// Undoes means that it takes the compensation. Paired means that the consumer takes both.
	Undoes, Paired bool
	// NeedsResult means that the command's result can hold anything.
	NeedsResult bool
	// Names returns those of the command's type, its own first.
	Names func() []string
	// Run calls the function with a decoded message. A compensation gets the result of its command as of. book, unless it is nil, is
	// called in the transaction of the answer.
	Run func(ctx context.Context, value reflect.Value, of []byte) (result []byte, book func(context.Context) error, err error)
}

// command is a command or a compensation whose answer has somewhere to go.
type command struct {
	*Receiver
	to    address.Address
	topic string
	msg   *message.Message // a copy, which no handler changes
	// undoes means that it is the compensation of a command.
	undoes bool
}

var errNoAnswerTopic = errors.New("the command names no topic for its answer: set RunnerConfig.AnswerTopic for its saga, or Configure this consumer's AnswerTopic; then redrive")

// open reads the headers of a message.
func (r *Receiver) open(from feedback.Envelope) (*command, error) {
	to, err := address.From(from.Metadata)
	if err != nil {
		return nil, err
	}
	topic := cmp.Or(from.Metadata[address.AnswerTo], r.AnswerTopic)
	if topic == "" {
		return nil, errNoAnswerTopic
	}
	msg := &message.Message{UUID: from.ID, Metadata: maps.Clone(from.Metadata), Payload: from.Payload}
	return &command{Receiver: r, to: to, topic: topic, msg: msg, undoes: address.UndoesCommand(from.Metadata)}, nil
}

func envelopeOf(msg *message.Message) feedback.Envelope {
	return feedback.Envelope{ID: msg.UUID, Metadata: msg.Metadata, Payload: msg.Payload}
}

// admit opens a message that may run. Its error makes a dead letter, unless it is that of an outage.
func (r *Receiver) admit(msg *message.Message) (*command, error) {
	c, err := r.open(envelopeOf(msg))
	if err == nil {
		c.msg.SetContext(context.WithoutCancel(msg.Context())) // book outlasts the call, and may need the values of middleware
		err = errors.Join(r.CheckTopic(c.topic), c.checkAge(msg.Context()))
	}
	if err != nil && !errors.Is(err, store.ErrUnavailable) {
		err = dedup.Permanent(err)
	}
	return c, dedup.NoEffect(err)
}

// ageMargin allows for the clocks of two databases.
const ageMargin = 24 * time.Hour

// checkAge refuses a command that may have outlived the claim of its compensation. The broker's timestamp can't tell, since the
// command may have been held up before it was published. One that has called its provider may finish: a compensation waits for that.
func (c *command) checkAge(ctx context.Context) error {
	if sent, err := time.Parse(time.RFC3339, c.msg.Metadata[address.Sent]); err != nil || c.undoes || time.Since(sent) <= c.Consumer.Retention-ageMargin {
		return nil //nolint:nilerr // an earlier release does not say when it was sent
	}
	if has, err := engine.CoreOf(c.Engine).HasCalled(ctx); has || err != nil {
		return err
	}
	return fmt.Errorf("%w: if its saga still waits for it, run oncebox saga retry there", letter.ErrOldCommand)
}

// Receive runs the handler of a message, and answers in the transaction of its effect.
func (r *Receiver) Receive(ctx context.Context, msg *message.Message, h *Handler, value reflect.Value) error {
	c, err := r.admit(msg)
	if err != nil {
		return err
	}
	if msg.Metadata[address.Sent] == "" && !h.Undoes { // an earlier release does not say what a compensation undoes
		c.undoes = false
	}
	if c.isLeased() && msg.Metadata[headers.Redrive] != "" { // it may be sent again as new; in a transaction, storing its result shows that
		if has, err := c.endings().Has(ctx, c.to); has || err != nil {
			return dedup.NoEffect(err)
		}
	}
	switch {
	case c.undoes && !h.Undoes:
		return c.refusal(dedup.NoEffect(errors.New("it is sent as the compensation of a command, and is received as a command")))
	case h.Undoes && !c.undoes:
		return c.refusal(dedup.NoEffect(errors.New("it is received as the compensation of a command, and is not sent as one")))
	case c.undoes:
		return c.undo(ctx, h, value)
	}
	return c.do(ctx, h, value)
}

// RefuseUnread returns the error for a message that can't be decoded.
func (r *Receiver) RefuseUnread(msg *message.Message, unread error) error {
	c, err := r.admit(msg)
	if err != nil {
		return unread
	}
	if c.undoes && c.isLeased() { // its refusal has no way to wait
		if _, _, err := c.forestallOwn(msg.Context()); err != nil {
			return dedup.NoEffect(err)
		}
	}
	return c.refusal(unread)
}

var errLate = errors.New("it has not begun before its step timed out")

// isLate reports whether a command has missed its deadline, by both clocks that are at hand. A wrong clock does no harm: a refusal is stored and
// answered like any other, and a command that runs late is undone.
func (c *command) isLate(ctx context.Context) (bool, error) {
	deadline, err := time.Parse(time.RFC3339, c.msg.Metadata[address.Deadline])
	if err != nil || !time.Now().After(deadline) || !c.StoreNow().After(deadline) {
		return false, nil //nolint:nilerr // it has no deadline
	}
	sent, _ := time.Parse(time.RFC3339, c.msg.Metadata[address.Sent]) // without it, any restore counts
	begun, err := engine.CoreOf(c.Engine).MayHaveBegun(ctx, sent)
	return !begun, err
}

// do runs a command.
func (c *command) do(ctx context.Context, h *Handler, value reflect.Value) error {
	if late, err := c.isLate(ctx); err != nil {
		return dedup.NoEffect(err)
	} else if late {
		return c.refusal(dedup.NoEffect(errLate))
	}
	result, book, err := h.Run(ctx, value, nil)
	if err != nil {
		return c.refuseIfPermanent(err)
	}
	return c.write(ctx, book, func(ctx context.Context) error {
		earlier, err := c.keep(ctx, ending.With(h.Names()[0], result))
		switch {
		case err != nil:
			return err
		case earlier != nil && !c.isLeased():
			return &engine.RefusalError{Err: dedup.Permanent(errors.New("it has ended before")), Answer: func(context.Context) error { return nil }}
		}
		return c.answer(ctx, saga.Done(c.in(ctx), result), h.Paired)
	})
}

// undo runs a compensation if its command has taken effect, and otherwise sees to it that the command never will.
func (c *command) undo(ctx context.Context, h *Handler, value reflect.Value) error {
	needed, of, err := c.find(ctx, h)
	if err != nil {
		return dedup.NoEffect(err)
	}
	var result []byte
	var book func(context.Context) error
	if needed {
		if result, book, err = h.Run(ctx, value, of); err != nil {
			return c.refuseIfPermanent(err)
		}
	}
	return c.write(ctx, book, func(ctx context.Context) error { return c.answer(ctx, saga.Done(c.in(ctx), result), true) })
}

// unknownPause is how long a compensation pauses while the outcome of its command is unknown.
const unknownPause = 5 * time.Second

var errUnknown = errors.New("the outcome of the command that it undoes is unknown: resolve that record first")

// whileUnknown returns the error of a compensation whose command has an unknown outcome. One that may hold up other messages fails,
// since a redrive of that command might come behind it.
func (r *Receiver) whileUnknown() error {
	if r.Patient {
		return engine.Waits(errUnknown, unknownPause)
	}
	return errUnknown
}

// forestallOwn keeps the command of a compensation from running, and returns its ending and what its claim says.
func (c *command) forestallOwn(ctx context.Context) (end ending.Ending, found engine.Undoing, err error) {
	if found, err = engine.UndoerOf(c.Engine).Undo(ctx, c.to.Action().Key()); err == nil && found.Unknown {
		err = c.whileUnknown()
	}
	if err != nil {
		return end, found, err
	}
	if end = (ending.Ending{State: ending.Done}); found.Prevented {
		forgotten, err := engine.CoreOf(c.Engine).MayHaveForgotten(ctx, c.to.BeganAt())
		switch known := c.msg.Metadata[address.Undoes] == address.KnownEffect; {
		case err != nil:
			return end, found, err
		case forgotten && !known && !found.Released:
			end.State = ending.TooOld
		case known && !forgotten:
			end.State = ending.Elsewhere
		case !known:
			end.State = ending.WithoutEffect
		}
	}
	earlier, err := c.keep(ctx, end)
	if earlier != nil {
		end = *earlier
	}
	return end, found, err
}

// find forestalls the command of a compensation, and reports whether it has an effect to undo. If that can't be known, the
// compensation is refused, which parks its instance.
func (c *command) find(ctx context.Context, h *Handler) (needed bool, result []byte, err error) {
	end, found, err := c.forestallOwn(ctx)
	if err != nil {
		return false, nil, err
	}
	if result = end.Result(); len(result) == 0 {
		result = found.Answer.Body
	}
	var doubt string
	switch {
	case found.Partly != "":
		doubt = found.Partly
	case end.State == ending.WithoutEffect:
		return false, nil, nil
	case end.State == ending.TooOld:
		doubt = "its command is too old to tell whether it has taken effect"
	case end.State != ending.Done:
		doubt = "its saga takes the command for done, and this consumer has not run it"
	case end.Type != "" && !slices.Contains(h.Names(), end.Type):
		doubt = fmt.Sprintf("its step has sent the command %q, and it undoes %q", end.Type, h.Names()[0])
	case len(result) == 0 && h.NeedsResult:
		doubt = "its command has taken effect, and the result is not stored"
	default:
		return true, result, nil
	}
	return false, nil, c.refusal(errors.New(doubt + "; undo by hand what there is, and mark the compensation as done"))
}

// Reconciled is [engine.Service].Reconciled. paired says whether every command of the consumer has its compensation there.
func (r *Receiver) Reconciled(paired bool) engine.Reconciled {
	return func(ctx context.Context, from feedback.Envelope, result []byte, failure error) error {
		c, err := r.open(from)
		if err != nil {
			return err
		}
		if failure != nil {
			return c.answerRefused(ctx, failure)
		}
		if ctx = c.Within(ctx, c.msg); !c.undoes {
			if _, err := c.keep(ctx, ending.With("", result)); err != nil {
				return err
			}
		}
		return c.answer(ctx, saga.Done(c.in(ctx), result), paired)
	}
}

// Duplicate is [engine.Service].Duplicate. paired is as for [Receiver.Reconciled].
func (r *Receiver) Duplicate(paired bool) func(context.Context, feedback.Envelope, dedup.ClaimID) error {
	return func(ctx context.Context, from feedback.Envelope, claim dedup.ClaimID) error {
		c, err := r.open(from)
		if err != nil {
			return nil //nolint:nilerr // nothing says where its answer would go
		}
		c.msg.Metadata.Set(address.AnswerTo, c.topic)
		return ending.AnswerLate(ctx, r.Store, r.Consumer, claim, c.msg, paired)
	}
}

func (r *Receiver) endings() ending.Book { return ending.Book{Store: r.Results, Consumer: r.Consumer} }

// keep is [ending.Book.Keep] for the command, or for the one that it undoes.
func (c *command) keep(ctx context.Context, end ending.Ending) (earlier *ending.Ending, err error) {
	if c.undoes {
		return c.endings().Keep(ctx, c.to.Action(), end)
	}
	return c.endings().Keep(ctx, c.to, end)
}

func (r *Receiver) isLeased() bool { return engine.LeasedOf(r.Engine) != nil }

// write calls book, unless it is nil, and then last, in the transaction that records the success.
func (c *command) write(ctx context.Context, book, last func(context.Context) error) error {
	both := func(ctx context.Context) error {
		if ctx = c.Within(ctx, c.msg); book != nil {
			if err := book(ctx); err != nil {
				return err
			}
		}
		return last(ctx)
	}
	if c.isLeased() {
		return engine.Settle(ctx, both)
	}
	return both(ctx)
}

// in returns the command with a context whose trace its answer continues.
func (c *command) in(ctx context.Context) *message.Message {
	c.msg.SetContext(ctx)
	return c.msg
}

// answer publishes an answer. guarded is [address.Guarded].
func (c *command) answer(ctx context.Context, answer *message.Message, guarded bool) error {
	if guarded {
		answer.Metadata.Set(address.Guarded, "true")
	}
	return c.Publish(ctx, c.topic, answer)
}

// refuseIfPermanent returns the error of the program's function as a refusal, if no retry can help.
func (c *command) refuseIfPermanent(err error) error {
	if c.Store.Inbox.Classify(err) != dedup.ClassPermanent {
		return err
	}
	return c.refusal(err)
}

// refusal returns the error that refuses the message.
func (c *command) refusal(why error) error {
	return &engine.RefusalError{Err: dedup.Permanent(why), Retried: c.to.Undo > 0, Answer: func(ctx context.Context) error {
		return c.answerRefused(ctx, why)
	}}
}

// answerRefused answers in a transaction of its own. A compensation forestalls again there, since its first try was rolled back.
func (c *command) answerRefused(ctx context.Context, why error) error {
	switch ctx = c.Within(ctx, c.msg); {
	case c.Results == nil:
	case !c.undoes:
		if earlier, err := c.keep(ctx, ending.Ending{State: ending.WithoutEffect}); earlier != nil || err != nil { // then it has been answered
			return err
		}
	case !c.isLeased():
		if _, _, err := c.forestallOwn(ctx); err != nil {
			return err
		}
	}
	refusal := saga.Refused(c.in(ctx), why.Error())
	if until := engine.CoreOf(c.Engine).RestoredUntil(); !until.IsZero() { // it may contradict a success that has come since its first refusal
		refusal.UUID = dedup.CopyMessageID(refusal.UUID, until.UTC().Format(time.RFC3339))
	}
	return c.answer(ctx, refusal, true)
}
