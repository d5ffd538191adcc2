package hygiene_test

import (
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// bill leads messages along all paths of a transactional consumer.
func (s *shop) bill(t *testing.T) {
	config := s.settings("billing")
	fingerprint, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}, {Name: "card"}}})
	require.NoError(t, err)
	config.Fingerprint = func(msg *message.Message) (dedup.Fingerprint, error) {
		made, err := fingerprint(msg)
		if err == nil {
			s.Hide("fingerprint", made.Bytes()[1:])
		}
		return made, s.Error("fingerprint", err)
	}
	billing, err := consumer.New(s.store, config)
	require.NoError(t, err)
	c := s.serve(t, billing)

	sold := s.order()
	s.billed = keyOf(sold)
	require.True(t, c.acks(sold, func(msg *message.Message) ([]*message.Message, error) {
		invoice := message.NewMessage("", msg.Payload)
		invoice.Metadata.Set(outbox.MetadataKey, s.Secret("ordering key"))
		invoice.Metadata.Set("session", msg.Metadata.Get("session"))
		return []*message.Message{invoice}, s.write(msg.Context(), msg.Metadata.Get("order"))
	}))
	require.True(t, c.acks(again(sold), nil), "a duplicate")
	reused := again(sold)
	reused.Payload = s.order().Payload
	require.True(t, c.acks(reused, nil), "a dead letter")

	require.False(t, c.acks(s.order(), returning(errNoAccount)))
	require.True(t, c.acks(s.order(), returning(dedup.Permanent(errNoAccount))))
	require.False(t, c.acks(s.order(), returning(dedup.RetryAfter(errNoAccount, time.Nanosecond))))
	require.False(t, c.acks(s.order(), returning(store.ErrUnavailable)))
	exhausted := s.order()
	require.False(t, c.acks(exhausted, returning(errNoAccount)))
	require.True(t, c.acks(again(exhausted), returning(errNoAccount)))

	// The server's error has the key in its details.
	taken := func(msg *message.Message) ([]*message.Message, error) {
		return nil, s.write(msg.Context(), sold.Metadata.Get("order"))
	}
	require.False(t, c.acks(s.order(), taken))
	panics := s.order()
	for _, acked := range []bool{false, true} {
		require.Equal(t, acked, c.acks(again(panics), func(msg *message.Message) ([]*message.Message, error) {
			_, err := taken(msg)
			panic(err)
		}))
	}
	require.False(t, c.acks(s.order(), func(msg *message.Message) ([]*message.Message, error) { panic(msg) }))

	busy := s.order()
	require.True(t, c.acks(busy, func(*message.Message) ([]*message.Message, error) {
		_, err := billing.Middleware(message.HandlerFunc(returning(nil)))(again(busy))
		require.ErrorIs(t, s.Error("busy", err), consumer.ErrBusy)
		return nil, nil
	}))

	for _, spoil := range []func(*message.Message){
		func(msg *message.Message) { delete(msg.Metadata, "order") },
		func(msg *message.Message) { msg.Metadata.Set("order", s.Secret("key")+"\n") },
		func(msg *message.Message) { msg.Metadata.Set("account", s.Secret("scope")+" ") },
		func(msg *message.Message) { msg.Payload = message.Payload(s.Secret("payload")) },
		func(msg *message.Message) { msg.Metadata.Set("session", s.Secret("header")+"\x00\xff") },
	} {
		msg := s.order()
		spoil(msg)
		require.True(t, c.acks(msg, returning(dedup.Permanent(errNoAccount))), "a dead letter")
	}
	s.misuse(t, c)
}

// misuse has handlers that do what they must not.
func (s *shop) misuse(t *testing.T, c *counter) {
	send := func(change func(*message.Message)) work {
		return func(msg *message.Message) ([]*message.Message, error) {
			made := msg.Copy()
			change(made)
			return []*message.Message{made}, nil
		}
	}
	for _, wrong := range []work{
		send(func(made *message.Message) { made.Metadata.Set(outbox.MetadataDelay, s.Secret("header")) }),
		send(func(made *message.Message) { made.Metadata.Set(outbox.MetadataKey, s.Secret("ordering key")+"\xff") }),
		send(func(made *message.Message) { made.Metadata.Set("session", s.Secret("header")+"\x00") }),
		send(func(made *message.Message) { made.Payload = make([]byte, 2*store.DefaultMaxMessageBytes) }),
		func(msg *message.Message) ([]*message.Message, error) { msg.Nack(); return nil, nil },
		func(msg *message.Message) ([]*message.Message, error) {
			for range 2 {
				_ = s.write(msg.Context(), msg.Metadata.Get("order")) // the second fails, and with it COMMIT
			}
			return nil, nil
		},
	} {
		require.False(t, c.acks(s.order(), wrong))
	}
}

// observe has a consumer that would block, and one whose store is away.
func (s *shop) observe(t *testing.T) {
	config := s.settings("newsletter")
	config.Mode = dedup.Observe
	newsletter, err := consumer.New(s.store, config)
	require.NoError(t, err)
	c, msg := s.route(t, newsletter), s.order()
	for range 2 {
		require.True(t, c.acks(again(msg), returning(nil)))
	}
	nameless := s.order()
	delete(nameless.Metadata, "order")
	require.True(t, c.acks(nameless, returning(nil)))

	lost, err := consumer.New(s.on(s.away()), s.settings("lost"))
	require.NoError(t, err)
	require.False(t, s.serve(t, lost).acks(s.order(), returning(nil)))
}

// forget has messages that are so old that their claims may be gone.
func (s *shop) forget(t *testing.T) {
	st := memory.New()
	config := s.settings("archive")
	archive, err := consumer.New(st, config)
	require.NoError(t, err)
	c := s.serve(t, archive)
	require.True(t, c.acks(s.order(), returning(nil)))
	st.Advance(consumer.DefaultRetention + 24*time.Hour)
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	who := store.Consumer{Name: config.Name, Retention: consumer.DefaultRetention}
	require.NoError(t, st.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: who, Stamp: now, Clock: now}))
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{OnEvent: s.metrics.Sweeper})
	require.NoError(t, err)
	_, err = sweeper.Once(t.Context())
	require.NoError(t, err)

	config.Stamp = func(*message.Message) time.Time { return time.Now().Add(-5 * 24 * time.Hour) }
	archive, err = consumer.New(st, config)
	require.NoError(t, err)
	require.True(t, s.serve(t, archive).acks(s.order(), returning(nil)))
	letters, err := st.Letters(t.Context(), config.Name, 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
}
