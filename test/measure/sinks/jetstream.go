package main

import (
	"context"
	"errors"
	"os"
	"sync"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/jetstream"
	"github.com/oncebox/oncebox/store"
)

// jetstreamTarget is a stream of the run's own.
func jetstreamTarget(ctx context.Context, subject string) (to target, err error) {
	_, js, err := dialNATS()
	if err != nil {
		return to, err
	}
	stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: subject, Subjects: []string{subject}, Storage: jetstream.FileStorage})
	if err != nil {
		js.Conn().Close()
		return to, err
	}
	return target{
		name: "JetStream", topic: subject,
		relays: []relayed{{"exactly once", func(context.Context) (outbox.Sink, func(), error) {
			conn, js, err := dialNATS()
			if err != nil {
				return nil, nil, err
			}
			opened, err := sink.New(js, sink.Config{})
			return opened, conn.Close, err
		}}},
		dial:  func(context.Context) (client, error) { return dialJetStream() },
		clear: func(ctx context.Context) error { return stream.Purge(ctx) },
		remove: func(ctx context.Context) error {
			defer js.Conn().Close()
			return js.DeleteStream(ctx, subject)
		},
	}, nil
}

func dialNATS(options ...jetstream.JetStreamOpt) (*natsgo.Conn, jetstream.JetStream, error) {
	conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"), natsgo.ReconnectBufSize(-1))
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(conn, options...)
	return conn, js, err
}

// jetstreamClient publishes under message ids, as the sink does, by PublishMsgAsync.
type jetstreamClient struct {
	js      jetstream.JetStream
	mu      sync.Mutex // guards failure
	failure error
}

func dialJetStream() (client, error) {
	c := &jetstreamClient{}
	_, js, err := dialNATS(jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *natsgo.Msg, err error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.failure = errors.Join(c.failure, err)
	}))
	c.js = js
	return c, err
}

func (c *jetstreamClient) send(_ context.Context, one store.Message) error {
	msg := natsgo.NewMsg(one.Topic)
	msg.Data = one.Payload
	for name, value := range one.Headers {
		msg.Header.Set(name, value)
	}
	msg.Header.Set(natsgo.MsgIdHdr, one.ID)
	msg.Header.Set("key", one.Key)
	_, err := c.js.PublishMsgAsync(msg, jetstream.WithStallWait(patience))
	return err
}

func (c *jetstreamClient) wait(ctx context.Context) error {
	select {
	case <-c.js.PublishAsyncComplete():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

func (c *jetstreamClient) close() { c.js.Conn().Close() }
