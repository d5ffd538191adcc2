package servers

import (
	"context"
	"errors"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/test/random/world/site"
)

const (
	// idHeader has a message's ID. With Nats-Msg-Id, the server would drop what a producer sends again.
	idHeader = "_watermill_message_uuid"
	// copyPrefix begins the subject on which a stream repeats each message that it stores.
	copyPrefix = "_stored."
)

// streams is a server of NATS in the bubble, with a stream for each topic.
type streams struct {
	keeps  time.Duration
	folder string
	server *server.Server
	js     jetstream.JetStream
	copies *nats.Subscription

	mu     sync.Mutex // guards stored
	stored map[string][]site.Message
}

func newStreams(keeps time.Duration) *streams {
	s := &streams{keeps: keeps, folder: must(os.MkdirTemp("", "oncebox-world-")), stored: map[string][]site.Message{}}
	s.start()
	return s
}

func (s *streams) start() {
	s.server = must(server.NewServer(&server.Options{DontListen: true, JetStream: true, StoreDir: s.folder, NoLog: true, NoSigs: true}))
	s.server.Start()
	conn := must(nats.Connect("", nats.InProcessServer(s.server)))
	s.js, s.copies = must(jetstream.New(conn)), must(conn.SubscribeSync(copyPrefix+">"))
	check(conn.Flush())
}

func (s *streams) stop() {
	all := s.js.ListStreams(context.Background())
	for one := range all.Info() {
		s.Stored(one.Config.Subjects[0]) // the copies would end with the connection
	}
	check(all.Err())
	s.js.Conn().Close()
	s.server.Shutdown()
	s.server.WaitForShutdown()
}

func (s *streams) remove() {
	s.stop()
	check(os.RemoveAll(s.folder))
}

// stream returns the stream of a topic, and creates it if it is missing.
func (s *streams) stream(topic string) jetstream.Stream {
	return must(s.js.CreateStream(context.Background(), jetstream.StreamConfig{
		Name: strings.ReplaceAll(topic, ".", "_"), Subjects: []string{topic}, MaxAge: s.keeps,
		RePublish: &jetstream.RePublish{Source: topic, Destination: copyPrefix + topic},
	}))
}

func (s *streams) connect() net.Conn { return creating{must(s.server.InProcessConn()), s} }

// creating is a connection that creates a topic's stream just before a service looks for it. The broker's own Create has a fixed
// MaxAge, and a wrapper around the broker would hide its roles.
type creating struct {
	net.Conn
	streams *streams
}

var streamLookup = regexp.MustCompile(`PUB \$JS\.API\.STREAM\.NAMES .*\n.*"subject":"([\w.-]+)"`)

func (c creating) Write(data []byte) (int, error) {
	for _, match := range streamLookup.FindAllSubmatch(data, -1) {
		c.streams.stream(string(match[1]))
	}
	return c.Conn.Write(data)
}

func (s *streams) Send(topic string, message site.Message) {
	s.stream(topic)
	header := nats.Header{idHeader: {message.ID}}
	for name, value := range message.Metadata {
		header.Set(name, value)
	}
	must(s.js.PublishMsg(context.Background(), &nats.Msg{Subject: topic, Header: header, Data: message.Payload}))
}

func (s *streams) Stored(topic string) []site.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	count := s.stream(topic).CachedInfo().State.LastSeq
	for uint64(len(s.stored[topic])) < count {
		next := must(s.copies.NextMsg(time.Second))
		message := messageOf(next.Header, next.Data, must(time.Parse(time.RFC3339Nano, next.Header.Get(nats.JSTimeStamp))))
		source := strings.TrimPrefix(next.Subject, copyPrefix)
		s.stored[source] = append(s.stored[source], message)
	}
	return slices.Clone(s.stored[topic])
}

func messageOf(encoded nats.Header, payload []byte, at time.Time) site.Message {
	header := nats.Header(headers.DecodeNATS(encoded))
	message := site.Message{ID: header.Get(idHeader), Metadata: map[string]string{}, Payload: payload, At: at}
	for name := range header {
		if name != idHeader && name != headers.NATSRow && name != headers.NATSEncoded && !headers.IsNATSServers(name) {
			message.Metadata[name] = header.Get(name)
		}
	}
	return message
}

func (s *streams) Unread(group, topic string) []site.Message {
	stream := s.stream(topic)
	floor := max(stream.CachedInfo().State.FirstSeq, 1) - 1
	if durable, err := stream.Consumer(context.Background(), group); err == nil {
		info := durable.CachedInfo()
		if info.NumPending == 0 && info.NumAckPending == 0 {
			return nil
		}
		floor = max(floor, info.AckFloor.Stream)
	}
	return s.Stored(topic)[floor:]
}

func (s *streams) Rewind(group, topic string, to time.Time) {
	ctx, stream := context.Background(), s.stream(topic)
	durable, err := stream.Consumer(ctx, group)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return
	}
	config := must(durable, err).CachedInfo().Config
	check(stream.DeleteConsumer(ctx, group))
	if !to.IsZero() {
		config.DeliverPolicy, config.OptStartTime = jetstream.DeliverByStartTimePolicy, &to
		must(stream.CreateConsumer(ctx, config))
	}
}

func (s *streams) PrepareLanes(group, topic string) {
	ctx, stream := context.Background(), s.stream(topic)
	durable, err := stream.Consumer(ctx, group)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return
	}
	if config := must(durable, err).CachedInfo().Config; config.PriorityPolicy != jetstream.PriorityPolicyPinned {
		config.PriorityPolicy, config.PriorityGroups, config.PinnedTTL = jetstream.PriorityPolicyPinned, []string{"lanes"}, 10*time.Second
		must(stream.UpdateConsumer(ctx, config))
	}
}
