package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/outbox/sink/kafka"
)

// relayView is what a relay did.
type relayView struct {
	DryRun    bool       `json:"dry_run"`
	To        string     `json:"to"`
	Published int64      `json:"published"`
	Outbox    outboxView `json:"outbox"`
}

func relayCommand() *cobra.Command {
	var to brokerFlags
	var patience time.Duration
	command := &cobra.Command{
		Use: "relay", Short: "Publish the outbox's backlog, then exit", Args: noArguments,
		Long: "Publish the outbox's backlog, then exit. Use it in an emergency, or after `oncebox dead redrive` if\n" +
			"you have no relay. It does not wait for messages stored after it starts, and it shares the work with\n" +
			"any running relays.\n\n" +
			"Check the address with --dry-run first: a message that the wrong broker accepts counts as published.\n\n" +
			"Without a broker flag, the address comes from " + natsVariable + ", " + kafkaVariable + " or\n" +
			amqpVariable + ", which keeps the password off the command line. Kafka authenticates with\n" +
			kafkaUserVariable + " and " + kafkaPasswordVariable + ", by SCRAM or, over TLS, also by PLAIN. Addresses\n" +
			"with tls:// (NATS) or amqps:// use TLS.\n\n" +
			"Topics are not renamed: each needs a JetStream subject or RabbitMQ queue of the same name. On Kafka\n" +
			"and JetStream, each message is published exactly once, as by your own relay. On Kafka, this creates\n" +
			"the topic " + kafka.DefaultNumbers + " if it is missing.",
	}
	to.add(command)
	command.Flags().DurationVar(&patience, "patience", time.Minute, "exit after this long without progress")
	return changes(command, func(ctx context.Context, s *session, o order, _ []string) error {
		at, err := to.broker()
		if err != nil {
			return err
		}
		if patience <= 0 {
			return wrongUse("--patience is not positive")
		}
		if o.dry {
			return wouldRelay(ctx, s, at)
		}
		return s.relay(ctx, o, at, patience)
	})
}

func wouldRelay(ctx context.Context, s *session, at broker) error {
	state, err := s.store.State(ctx)
	if err != nil {
		return err
	}
	view := relayView{DryRun: true, To: at.name, Outbox: viewOfOutbox(state)}
	said := "nothing waits in the outbox now"
	switch {
	case view.Outbox.Oldest > 0:
		said = fmt.Sprintf("would publish to %s: the oldest message has waited for %v", at.name, view.Outbox.Oldest)
	case view.Outbox.Parked > 0:
		said = fmt.Sprintf("would try to publish to %s what is parked", at.name)
	}
	return s.print(view, said, leftOver(view.Outbox))
}

// relay publishes the initial backlog and prints what remains.
func (s *session) relay(ctx context.Context, o order, at broker, patience time.Duration) error {
	start, err := s.store.Now(ctx)
	if err != nil {
		return err
	}
	sink, leave, err := at.open(ctx)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", at.name, err)
	}
	defer leave()
	if _, err := s.pool.Exec(ctx, s.in(noteRelay), o.who, o.why, at.name); err != nil {
		return fmt.Errorf("record who asks, and why: %w", err)
	}
	run := relaying{session: s, start: start, patience: patience}
	failed := run.publish(ctx, sink)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewell)
	defer cancel()
	state, err := s.store.State(ctx)
	if err != nil {
		return errors.Join(failed, err)
	}
	view := relayView{To: at.name, Published: run.published.Load(), Outbox: viewOfOutbox(state)}
	said := fmt.Sprintf("%d published to %s", view.Published, at.name)
	if err := s.print(view, said, leftOver(view.Outbox)); err != nil || failed != nil {
		return errors.Join(failed, err)
	}
	if view.Outbox.Parked+view.Outbox.Dead > 0 {
		return found("some could not be published; see `%s`", s.here("oncebox outbox parked"))
	}
	return nil
}

// farewell is how long an interrupted command may take to report its progress.
const farewell = 5 * time.Second

const noteRelay = `
INSERT INTO oncebox.outbox_audit (verb, who, why, detail)
VALUES ('relay', $1, $2, $3)`

// leftOver returns a table of the messages that a relay does not publish, or not yet.
func leftOver(outbox outboxView) table {
	return table{{"PARKED", "DEAD", "DELAYED"}, {outbox.Parked, outbox.Dead, outbox.Delayed}}
}
