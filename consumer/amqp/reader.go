package amqp

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/cenkalti/backoff/v5"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
)

// Bounds of the reconnect backoff.
const (
	firstRest   = 100 * time.Millisecond
	longestRest = 5 * time.Second
)

// reader is one subscription: one session after another, which feed one channel.
type reader struct {
	config Config
	log    *subscription.Log
	output *subscription.Output
	queue  *feedback.Queue
	intake *feedback.Intake
	// slots has a value for each message in flight, whichever session it is from.
	slots chan struct{}
	// sessions has an entry for each session that is read, or has messages to settle.
	sessions sync.WaitGroup
	// abandoned logs a handler that is still running once, not for each message of its batch.
	abandoned sync.Once
	// lanes is nil without OrderingKey.
	lanes      *subscription.Lanes[*arrival]
	priorities priorities
}

func newReader(config Config, output *subscription.Output) *reader {
	r := &reader{
		config: config, log: subscription.NewLog(config.Logger, watermill.LogFields{"queue": config.Queue}),
		output: output, slots: make(chan struct{}, config.Concurrency),
	}
	if config.OrderingKey != nil {
		r.lanes = r.newLanes()
	}
	return r
}

// run delivers messages until stopping ends, and waits for those in flight.
func (r *reader) run(ctx, stopping, patience context.Context, current *session) {
	defer r.sessions.Wait()
	rest := backoff.NewExponentialBackOff()
	rest.InitialInterval, rest.MaxInterval = firstRest, longestRest
	serve := r.serve
	if r.lanes != nil {
		serve = r.serveLanes
	}
	for {
		if current != nil {
			began := time.Now()
			current.answers.intake = r.intake
			r.output.StayWhile(current.answers.hasScarce)
			serve(ctx, stopping, patience, current)
			if time.Since(began) > longestRest {
				rest.Reset()
			}
		}
		if !deadline.Sleep(stopping, rest.NextBackOff()) {
			return
		}
		var err error
		opening, cancel := context.WithTimeout(stopping, reopenTimeout)
		current, err = open(opening, r.config, (*session).resume)
		if cancel(); errors.Is(err, ErrUnordered) {
			r.log.Fault("order", "Queue was recreated and keeps no order; its messages wait", err, nil)
		} else if stopping.Err() == nil {
			r.log.Broker(err)
		}
	}
}

// serve hands over the messages of a session until it or the subscription ends. The session is
// closed when those in flight are settled.
func (r *reader) serve(ctx, stopping, patience context.Context, current *session) {
	defer r.sessions.Go(func() {
		current.busy.Wait()
		current.close()
	})
	reading, end := context.WithCancel(patience)
	defer end()
	kept := make(chan *arrival)
	handover := r.handover(reading, current, kept)
	most := handover.Room
	if r.config.Concurrency == 1 { // no other worker could take them meanwhile
		most = handover.Ahead
	}
	look := time.NewTicker(r.config.lookEvery())
	defer look.Stop()
	var waiting line
	leaving := r.askBeforeLeaving(reading, current)
	for {
		slots := r.slots
		if len(waiting) == 0 {
			slots = nil
		}
		select {
		case delivery, open := <-current.deliveries:
			if !open {
				r.logEnd(current)
				// RabbitMQ 4.3 reinstates a cancelled consumer as soon as a late ack arrives, and would send it
				// messages that are never read.
				current.cancel()
				current.answers.handBack(everyone)
				return
			}
			waiting = append(waiting, current.answers.owe(r.config.arrived(delivery)))
		case one := <-kept:
			current.answers.unbegin(one)
			waiting = append(waiting, one)
		case slots <- struct{}{}:
			some := waiting.take(most())
			current.busy.Go(func() {
				handover.Deliver(ctx, stopping, patience, some)
				current.answers.send()
				<-r.slots
			})
		case stays := <-leaving:
			waiting = append(waiting, current.drain(&r.config)...)
			if current.answers.hasScarce() && current.start(r.config) == nil {
				stays <- true
				continue
			}
			stays <- false
			<-stopping.Done()
			current.answers.handBack(everyone)
			return
		case <-look.C:
			current.answers.handBack((*arrival).isOverdue)
			waiting = slices.DeleteFunc(waiting, func(one *arrival) bool { return one.place == nil })
		case <-stopping.Done():
			if r.config.Prefetch == 1 { // strict order: the next consumer must not overtake
				r.slots <- struct{}{}
				return // closing the connection requeues any later message at its position
			}
			current.drain(&r.config)
			current.answers.handBack(everyone)
			return
		}
	}
}

// askBeforeLeaving returns the questions whether the subscription must stay although it is cut off from its store. In an outage all
// processes leave at about the same time, so what another has just returned may be on its way here, with no return to spare. The answer
// is therefore given after the deliveries have stopped. With a Prefetch of 1, the failing message keeps others away.
func (r *reader) askBeforeLeaving(reading context.Context, current *session) <-chan chan<- bool {
	if r.config.Prefetch == 1 {
		return nil
	}
	questions := make(chan chan<- bool)
	r.output.StayWhile(func() bool {
		if current.answers.hasScarce() {
			return true
		}
		stays := make(chan bool, 1)
		select {
		case questions <- stays:
			return <-stays
		case <-reading.Done():
			return false
		}
	})
	return questions
}

// logEnd logs why the server has ended a session, unless the connection was lost.
func (r *reader) logEnd(ended *session) {
	if reason := ended.reason(); hasCause(reason) {
		r.log.Error("Server ended the session; connecting again", reason, nil)
	}
}

// logAbandoned logs that a handler is waited for no longer.
func (r *reader) logAbandoned() {
	r.abandoned.Do(func() {
		r.log.Info("Handler still running when the subscriber stopped; its messages come back", nil)
	})
}

// message builds the message for one delivery, or returns nil.
func (r *reader) message(ctx context.Context, one *arrival) *message.Message {
	made, err := Unmarshal(one.Delivery)
	if err != nil {
		r.log.Fault("read", "Message can't be read", err, nil)
		return nil
	}
	made.SetContext(headers.WithWire(ctx, made, wireOf(one.Delivery)))
	consumer.WithStamp(made, one.Timestamp, "amqp")
	one.note = flow.NoteOf(made)
	one.note.Again, one.note.Scarce, one.note.Last = one.Redelivered, one.scarce, r.config.isLastTry(one.Delivery)
	return made
}

func everyone(*arrival) bool { return true }

// handover passes a session's messages to the handler and sends the outcomes to the server. Messages are requeued
// when reading ends at the latest. During shutdown they wait until then, or they would be redelivered here. Those that
// must not be returned go to kept after their delay.
func (r *reader) handover(reading context.Context, from *session, kept chan<- *arrival) *subscription.Handover[*arrival] {
	return &subscription.Handover[*arrival]{
		Output: r.output, Log: r.log, Batch: r.config.Batch, NackDelay: r.config.NackDelay, Brake: r.output.Brake(),
		Message: func(ctx context.Context, one *arrival) *message.Message {
			if !from.answers.begin(one) {
				return nil // it was put back while it waited
			}
			return r.message(ctx, one)
		},
		Settle: func(one *arrival, became subscription.Outcome, away time.Duration) (goOn bool) {
			switch became {
			case subscription.Acked:
				if from.answers.ack(one); r.config.Batch == 1 {
					from.answers.send()
				}
			case subscription.Nacked:
				keeps := r.output.Keeps(one.note, one.scarce)
				from.busy.Go(func() {
					if deadline.Sleep(reading, min(away, time.Until(one.answerBy))) && keeps && !one.isOverdue() {
						select {
						case kept <- one:
							return
						case <-reading.Done():
						}
					}
					from.answers.requeue(one)
				})
			case subscription.Unseen:
				from.busy.Go(func() {
					<-reading.Done()
					from.answers.requeue(one)
				})
			case subscription.Abandoned:
				r.logAbandoned()
			}
			return true
		},
	}
}
