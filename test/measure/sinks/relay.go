package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/outbox"
)

// relaying is a relay that runs, and counts what the broker has confirmed.
type relaying struct {
	published atomic.Int64
	moved     chan struct{} // has a value when published has grown
	failure   chan error
	stop      func()
}

func startRelay(ctx context.Context, l *ledger, sink outbox.Sink) (*relaying, error) {
	r := &relaying{moved: make(chan struct{}, 1), failure: make(chan error, 1)}
	relay, err := outbox.NewRelay(l, sink, outbox.RelayConfig{OnEvent: r.on})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx) }()
	r.stop = func() { cancel(); <-ended }
	return r, nil
}

func (r *relaying) on(_ context.Context, event outbox.Event) {
	switch event.Kind {
	case outbox.EventPublished:
		r.published.Add(int64(event.Count))
		select {
		case r.moved <- struct{}{}:
		default: // it is known already
		}
	case outbox.EventParked, outbox.EventOutage, outbox.EventFailed, outbox.EventFenced:
		select {
		case r.failure <- fmt.Errorf("relay: %s: %w", event.Kind, event.Err):
		default: // the first one counts
		}
	}
}

// await returns when as many messages are published, since the relay began.
func (r *relaying) await(ctx context.Context, messages int) error {
	for r.published.Load() < int64(messages) {
		select {
		case <-r.moved:
		case err := <-r.failure:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// relay measures messages a second through a sink.
func (l *ledger) relay(ctx context.Context, to target, by relayed, messages int) (float64, error) {
	sink, end, err := by.open(ctx)
	if err != nil {
		return 0, err
	}
	defer end()
	running, err := startRelay(ctx, l, sink)
	if err != nil {
		return 0, err
	}
	defer running.stop()
	if err := l.fill(ctx, to.topic, warming); err != nil {
		return 0, err
	}
	if err := running.await(ctx, warming); err != nil {
		return 0, err
	}
	if err := l.fill(ctx, to.topic, messages); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := running.await(ctx, warming+messages); err != nil {
		return 0, err
	}
	return float64(messages) / time.Since(began).Seconds(), nil
}
