package servers

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// link has the connections of one process, and the faults that await them.
type link struct {
	site   *servers
	pool   *pgxpool.Pool
	killed chan struct{}
	lost   atomic.Int64 // answers

	mu    sync.Mutex                // guards the rest
	conns map[net.Conn]*atomic.Bool // with whether the server is away
	dead  bool
	calls int
	// killAt and loseAt are values of calls.
	killAt, loseAt int
	killsBefore    bool
}

func (s *servers) Link(number int) site.Link {
	l := &link{site: s, killed: make(chan struct{}), conns: map[net.Conn]*atomic.Bool{}}
	db := s.database(number)
	l.pool = db.newPool(func(context.Context, string, string) (net.Conn, error) {
		return l.dial(&s.databaseAway[number], func() net.Conn { return db.connect(l.call) })
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links = append(s.links, l)
	return l
}

func (l *link) Database() any { return oncebox.Pool(l.pool, postgres.Config{}) }

// Broker sets Create only so that the relay looks up each topic before it publishes; see [creating].
func (l *link) Broker() broker.Broker {
	return nats.Broker{URL: "nats://in-process", Create: true, Options: []natsgo.Option{natsgo.InProcessServer(l)}}
}

func (l *link) Loop(ctx context.Context, group, topic string, handle func(site.Message) error) {
	conn, err := natsgo.Connect("", natsgo.InProcessServer(l), natsgo.NoReconnect())
	if err != nil {
		return
	}
	defer conn.Close()
	js := must(jetstream.New(conn))
	stream, err := js.StreamNameBySubject(ctx, topic)
	if err != nil {
		return
	}
	durable, err := js.Consumer(ctx, stream, group) // a rewind may have given it a start time, which no update can change
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		durable, err = js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: group, MaxAckPending: 1, AckWait: 2 * time.Second})
	}
	if err != nil {
		return
	}
	messages, err := durable.Messages(jetstream.PullMaxMessages(1))
	if err != nil {
		return
	}
	defer messages.Stop()
	for {
		next, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil || handle(messageOf(next.Headers(), next.Data(), must(next.Metadata()).Timestamp)) != nil || next.Ack() != nil {
			return
		}
	}
}

// InProcessConn is how the client of NATS dials.
func (l *link) InProcessConn() (net.Conn, error) { return l.dial(&l.site.brokerAway, l.site.connect) }

func (l *link) dial(away *atomic.Bool, connect func() net.Conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dead || away.Load() {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	conn := socket{connect()}
	l.conns[conn] = away
	return conn, nil
}

func (l *link) cutUnreachable() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn, away := range l.conns {
		if l.dead || away.Load() {
			_ = conn.Close() // a pipe's never fails
			delete(l.conns, conn)
		}
	}
}

// call counts a call of the store, and runs it unless the process dies first. It reports whether the answer arrives.
func (l *link) call(run func()) bool {
	l.mu.Lock()
	l.calls++
	kills, loses, before := l.calls == l.killAt, l.calls == l.loseAt, l.killsBefore
	l.mu.Unlock()
	if !kills || !before {
		run()
	}
	if loses {
		l.lost.Add(1)
	}
	if kills {
		l.Kill()
	}
	return !kills && !loses
}

func (l *link) Kill() {
	l.mu.Lock()
	first := !l.dead
	l.dead = true
	l.mu.Unlock()
	l.cutUnreachable()
	if first {
		close(l.killed)
	}
}

func (l *link) KillAt(n int, before bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.killAt, l.killsBefore = l.calls+n, before
}

func (l *link) Killed() <-chan struct{} { return l.killed }

func (l *link) LoseAnswer(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loseAt = l.calls + n
}

func (l *link) LostAnswers() int { return int(l.lost.Load()) }

func (l *link) Close() { l.pool.Close() }

// socket is a pipe that breaks with the error of a network, by which oncebox recognises an outage.
type socket struct{ net.Conn }

func (s socket) Read(into []byte) (int, error) { return asReset(s.Conn.Read(into)) }

func (s socket) Write(data []byte) (int, error) { return asReset(s.Conn.Write(data)) }

func asReset(n int, err error) (int, error) {
	if errors.Is(err, io.ErrClosedPipe) {
		err = &net.OpError{Op: "use", Net: "tcp", Err: syscall.ECONNRESET}
	}
	return n, err
}
