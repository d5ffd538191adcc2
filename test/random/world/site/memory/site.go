// Package memory simulates a site, with stores and a log in memory. Each process reaches its store through a client of its own,
// which has the faults; see client.go.
package memory

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/memlog"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// Open is a [site.Open].
func Open(keeps time.Duration) site.Site { return &simulation{log: memlog.New(keeps)} }

type simulation struct {
	log *memlog.Log

	mu        sync.Mutex
	databases [site.Databases]database
}

type database struct {
	store, backup *memory.Store
	away          bool
	timeline      atomic.Int32
	clients       []*client // of the open links
}

// lock locks the site, and returns a database.
func (s *simulation) lock(number int) *database {
	s.mu.Lock()
	db := &s.databases[number]
	if db.store == nil {
		db.store = memory.New()
	}
	return db
}

func (s *simulation) Link(database int) site.Link {
	db := s.lock(database)
	defer s.mu.Unlock()
	log := s.log.Client()
	c := &client{store: db.store, log: log, timeline: &db.timeline, away: db.away, killed: make(chan struct{}), open: make(map[*transaction]bool)}
	c.FenceHandle = roles.NewFence(checkedServer{c}).Handle()
	if database == site.Neighbour { // the memory store has none, so only real servers show that a database gets one
		c.namespace = "neighbour"
	}
	db.clients = append(db.clients, c)
	return &link{site: s, database: database, client: c, broker: memlog.Bind(new(consumertest.Broker), log)}
}

func (s *simulation) Store(database int) *roles.Store {
	db := s.lock(database)
	defer s.mu.Unlock()
	return roles.Of(db.store)
}

// The books are one value of the store, in which each line is followed by a byte that no text of Postgres has.
const books, endOfLine = "books", "\x00"

// Book counts as a call of the store, since it is a statement on a server.
func (*simulation) Book(ctx context.Context, tx any, line string) error {
	write := func() error { return tx.(*memory.Tx).Append(books, line+endOfLine) }
	if open, ok := transactionOf(ctx); ok {
		return open.client.join(ctx, write)
	}
	return write()
}

func (s *simulation) Books(database int) []string {
	db := s.lock(database)
	defer s.mu.Unlock()
	text, ok := db.store.Value(books)
	if !ok {
		return nil
	}
	return strings.Split(strings.TrimSuffix(text, endOfLine), endOfLine)
}

func (s *simulation) Backup(database int) {
	db := s.lock(database)
	defer s.mu.Unlock()
	db.backup = db.store.Clone()
}

func (s *simulation) Restore(database int) {
	db := s.lock(database)
	defer s.mu.Unlock()
	if db.backup == nil || len(db.clients) > 0 {
		panic("a restore needs a backup, and a database without open links")
	}
	db.store = db.backup.Clone()
}

// Promote also gives a restored database the identity that it has on record, as a replica has its primary's.
func (s *simulation) Promote(database int) {
	db := s.lock(database)
	defer s.mu.Unlock()
	db.timeline.Add(1)
	own, _ := db.store.Home(context.Background())
	_, _, err := servicestate.Record[servicestate.Restore](servicestate.NameRestore).Change(context.Background(), roles.Of(db.store), func(state *servicestate.Restore) error {
		if former, _, _ := strings.Cut(state.Home, " "); former != "" {
			state.Home = strings.Replace(state.Home, former, own, 1)
		}
		return nil
	})
	if err != nil {
		panic(err)
	}
}

func (s *simulation) DatabaseAway(database int, away bool) {
	db := s.lock(database)
	defer s.mu.Unlock()
	db.away = away
	for _, c := range db.clients {
		c.setAway(away)
	}
}

func (s *simulation) Send(topic string, message site.Message) {
	s.log.Send(topic, memlog.Message(message))
}

func (s *simulation) Stored(topic string) (all []site.Message) {
	for _, one := range s.log.Stored(topic) {
		all = append(all, site.Message(one))
	}
	return all
}

func (s *simulation) Unread(group, topic string) []site.Message {
	floor := s.log.Floor(group, topic)
	return s.Stored(topic)[floor:]
}

func (s *simulation) Rewind(group, topic string, to time.Time) { s.log.Rewind(group, topic, to) }
func (*simulation) PrepareLanes(string, string)                {}
func (s *simulation) BrokerAway(away bool)                     { s.log.SetAway(away) }
func (*simulation) Sleep(length time.Duration)                 { time.Sleep(length) }
func (*simulation) IsReal() bool                               { return false }
func (*simulation) Close()                                     {}

type link struct {
	site     *simulation
	database int
	client   *client
	broker   broker.Broker
}

func (l *link) Database() any           { return oncebox.On(l.client) }
func (l *link) Broker() broker.Broker   { return l.broker }
func (l *link) Kill()                   { l.client.kill() }
func (l *link) Killed() <-chan struct{} { return l.client.killed }

func (l *link) Loop(ctx context.Context, group, topic string, handle func(site.Message) error) {
	member, err := l.client.log.Join(group, topic, horizon.Position{}, true)
	if err != nil {
		return
	}
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	turn := member.AwaitTurn(ctx, interrupt)
	if turn == nil {
		return
	}
	defer turn.Leave()
	for {
		next := turn.Fetch(ctx, 1)
		if len(next) == 0 || handle(site.Message(next[0].Message)) != nil {
			return
		}
		turn.Ack(next[0])
	}
}

func (l *link) KillAt(n int, before bool) {
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	l.client.killAt, l.client.killsBefore = l.client.calls+n, before
}

func (l *link) LoseAnswer(n int) {
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	l.client.loseAt = l.client.calls + n
}

func (l *link) LostAnswers() int { return int(l.client.lost.Load()) }

// Close also cuts off the handlers that Run has not waited for, as the end of a process does.
func (l *link) Close() {
	db := l.site.lock(l.database)
	defer l.site.mu.Unlock()
	db.clients = slices.DeleteFunc(db.clients, func(c *client) bool { return c == l.client })
	l.client.log.Cut()
	l.client.setAway(true)
}
