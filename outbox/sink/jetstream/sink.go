package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Headers that the sink adds.
const (
	// headerOutbox identifies a message's origin: the outbox ID, a slash, and the bucket number.
	headerOutbox = "Oncebox-Outbox"
	// HeaderKey is the ordering key, if there is one.
	HeaderKey = "Oncebox-Ordering-Key"
	// headerNumber is the message's position in its bucket's order. It is set only with an ordering key.
	headerNumber = "Oncebox-Number"
	// uuidHeader is where Watermill's NATS subscribers look for a message's UUID.
	uuidHeader = "_watermill_message_uuid"
	// serverPrefix starts the names of headers that instruct the server.
	serverPrefix = "Nats-"
)

// Config is the configuration of a sink. The zero value is ready to use.
type Config struct {
	// InFlight is how many messages of a page are in flight at once. Defaults to 256.
	InFlight int
	// PublishTimeout is how long to wait for a confirmation before assuming an outage. Defaults to 5 s.
	PublishTimeout time.Duration
	// Subject returns the subject of a topic. Defaults to the topic itself.
	Subject func(topic string) string
	// Logger receives warnings about stream settings and permissions that do not stop publishing.
	// Defaults to slog.Default at the time of logging.
	Logger *slog.Logger
}

// Sink publishes to JetStream. It is safe for concurrent use.
type Sink struct {
	forRelay
	shared sync.Map // the streams in which two different messages have had one ID

	js     jetstream.JetStream
	async  *async
	rights *rights
	config Config

	takers *takers

	mu     sync.Mutex          // guards the rest
	away   time.Time           // since when the connection is lost; zero when it is not
	latest mark                // the last messages that this process has stored
	doubts map[string]*doubts  // by outbox and bucket
	tails  map[[2]string]*tail // by stream and outbox
}

var (
	_ outbox.Resumer = (*Sink)(nil)
	_ outbox.Pager   = (*Sink)(nil)
)

// New returns a sink. The streams for its subjects must exist. New wraps the connection's error
// handler, so set yours first: it is still called, after the sink has seen each error.
func New(js jetstream.JetStream, config Config) (*Sink, error) {
	if js == nil {
		return nil, errors.New("new JetStream sink: js: missing")
	}
	if config.InFlight == 0 {
		config.InFlight = 256
	}
	if config.PublishTimeout == 0 {
		config.PublishTimeout = 5 * time.Second
	}
	if config.InFlight < 1 || config.PublishTimeout < 0 {
		return nil, fmt.Errorf("new JetStream sink: InFlight, PublishTimeout: %d and %v are not positive", config.InFlight, config.PublishTimeout)
	}
	own := config.Subject != nil
	if !own {
		config.Subject = func(topic string) string { return topic }
	}
	publisher := newAsync(js.Conn(), config.PublishTimeout)
	heard := hearRights(js.Conn())
	heard.listen(func(string) bool { return true }, publisher.forbid)
	s := &Sink{
		js: js, async: publisher, rights: heard, config: config, takers: newTakers(), latest: make(mark),
		doubts: make(map[string]*doubts), tails: make(map[[2]string]*tail),
	}
	s.forRelay = s.destination(own)
	return s, nil
}

// PageMessages returns 2000. Pages can be large because a crash causes no duplicates, whatever their size.
func (s *Sink) PageMessages() int { return 2000 }

// Publish sends a page; see [outbox.Sink].
func (s *Sink) Publish(ctx context.Context, page outbox.Page) []error {
	if err := s.awaitConnection(ctx); err != nil {
		return outbox.StartChains(ctx, page.Messages, 1, func(_ store.Outgoing, answer func(error)) { answer(err) })
	}
	doubts := s.doubtsOf(page)
	before := s.lookBack(ctx, page, doubts)
	if !before.until.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, before.until)
		defer cancel()
	}
	given, own := s.given(), origin(page.Origin, page.Bucket)
	sender := &sending{Sink: s, page: page, before: given.mark, firsts: make(map[string]*firsts)}
	results := outbox.StartChains(ctx, page.Messages, s.config.InFlight, func(one store.Outgoing, answer func(error)) {
		conn := s.js.Conn()
		switch {
		case doubts.wasSent(page, one):
			answer(nil)
		case conn.IsClosed():
			answer(errClosed)
		case before.closed[one.Topic] != nil:
			answer(before.closed[one.Topic])
		case !conn.IsConnected(): // it would lie in the client's buffer, and leave at any time
			answer(errNotConnected)
		default:
			msg := s.message(page, one, own)
			if err := subjectFault(msg.Subject); err != nil {
				answer(err)
				return
			}
			sender.publish(ctx, one, msg, doubts.covers(page, one), answer)
		}
	})
	doubts.noteLost(page, results, given)
	s.judge(ctx, page, results)
	return results
}

const (
	// awayFor is how long pages fail immediately after the connection is lost, so that the outage is reported.
	awayFor = 3 * time.Second
	// reconnecting is how long a page waits for the connection then.
	reconnecting = 30 * time.Second
)

// awaitConnection returns an error if there is no connection. In a longer outage it first waits for
// one, so that the relay is not in its backoff when the connection returns.
func (s *Sink) awaitConnection(ctx context.Context) error {
	conn := s.js.Conn()
	if s.awaySince(conn.IsConnected()) >= awayFor {
		ctx, cancel := context.WithTimeout(ctx, reconnecting)
		defer cancel()
		changes := conn.StatusChanged(natsgo.CONNECTED, natsgo.CLOSED)
		defer conn.RemoveStatusListener(changes)
		for !conn.IsConnected() && !conn.IsClosed() && ctx.Err() == nil {
			select {
			case <-changes:
			case <-ctx.Done():
			}
		}
		s.awaySince(conn.IsConnected())
	}
	switch {
	case conn.IsClosed():
		return errClosed
	case !conn.IsConnected():
		return fmt.Errorf("%w: %w", errNotConnected, cmp.Or(conn.LastError(), natsgo.ErrDisconnected))
	}
	return nil
}

// awaySince notes whether there is a connection, and returns for how long there has been none.
func (s *Sink) awaySince(connected bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case connected:
		s.away = time.Time{}
		return 0
	case s.away.IsZero():
		s.away = time.Now()
	}
	return time.Since(s.away)
}

// askAgain is the initial delay before resending a message that the server is still storing. The server
// can answer once all replicas have it, a few milliseconds later.
const askAgain = 5 * time.Millisecond

// send publishes one message. then is called from another goroutine, or from this one.
func (s *Sink) send(ctx context.Context, msg *natsgo.Msg, pause time.Duration, then answer) {
	s.async.publish(msg, func(at stored, err error) {
		if !isAnswer(err, duplicateInProcess) || pause >= s.config.PublishTimeout {
			then(at, err)
			return
		}
		time.AfterFunc(pause, func() {
			if ctx.Err() != nil {
				then(at, err)
				return
			}
			s.send(ctx, msg, 2*pause, then)
		})
	})
}
