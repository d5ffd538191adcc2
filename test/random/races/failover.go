package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/store/redis"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

// In the scene "failover", a handler makes its effect, and then the primary is killed by signal 9. Its replica is promoted,
// and gets a new replica, without which ByReplicas would start no handler anyway. Then the handler returns, and the message is
// delivered again until it is acked. If the claim was refused, the primary is killed after that.

// The states of the line to the replica, from just before the claim.
const (
	healthy = "healthy"
	lagging = "lagging"
	cut     = "cut"

	lag = 20 * time.Millisecond
)

func failOver(ctx context.Context, times int, out io.Writer) error {
	for _, keeps := range []redis.Keeps{redis.ByReplicas(1), redis.MayForget} {
		for _, state := range []string{healthy, lagging, cut} {
			s := &succession{keeps: keeps, state: state, effects: make(map[string]int)}
			if err := s.play(ctx, times, out); err != nil {
				return fmt.Errorf("%v, %s: %w", keeps, state, err)
			}
		}
	}
	return nil
}

// pair is a primary and its replica.
type pair struct {
	dir     string
	primary atomic.Pointer[redisd.Server]
	replica *redisd.Server
	line    *rig.Line
	started int
}

func (p *pair) start(ctx context.Context) (*redisd.Server, error) {
	p.started++
	dir, err := os.MkdirTemp(p.dir, "")
	if err != nil {
		return nil, err
	}
	// A higher hz ends a full synchronisation sooner.
	return redisd.Start(ctx, redisd.Config{Dir: dir, Settings: []string{"--hz", "200"}})
}

// replicate returns when a new replica gets the primary's writes.
func (p *pair) replicate(ctx context.Context) (err error) {
	primary, mark := p.primary.Load(), strconv.Itoa(p.started)
	if p.replica, err = p.start(ctx); err != nil {
		return err
	}
	if p.line, err = rig.OpenLine(ctx, primary.Address()); err != nil {
		return err
	}
	if err := p.replica.Follow(ctx, p.line.Address().Port); err != nil {
		return err
	}
	if _, err := primary.Do(ctx, "SET", "mark", mark); err != nil {
		return err
	}
	return p.replica.Await(ctx, mark, "GET", "mark")
}

func (p *pair) failOver(ctx context.Context) error {
	p.primary.Swap(p.replica).Kill()
	p.line.Close()
	if _, err := p.replica.Do(ctx, "REPLICAOF", "NO", "ONE"); err != nil {
		return err
	}
	return p.replicate(ctx)
}

func (p *pair) stop() {
	for _, server := range []*redisd.Server{p.primary.Load(), p.replica} {
		if server != nil {
			server.Kill()
		}
	}
	_ = os.RemoveAll(p.dir)
}

// succession is one failover after the other.
type succession struct {
	pair
	keeps redis.Keeps
	state string

	store   *redis.Store
	handle  message.HandlerFunc
	effects map[string]int
	// afterEffect is called by the next handler.
	afterEffect func()

	refused, parked, lost, doubled int
}

func (s *succession) play(ctx context.Context, times int, out io.Writer) (err error) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	if s.dir, err = os.MkdirTemp("", "oncebox-races-"); err != nil {
		return err
	}
	defer s.stop()
	first, err := s.start(ctx)
	if err != nil {
		return err
	}
	s.primary.Store(first)
	client := goredis.NewClient(&goredis.Options{ReadTimeout: rig.Patience, Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, s.primary.Load().Address()) // as a Sentinel's client does
	}})
	defer client.Close()
	if err := errors.Join(s.replicate(ctx), s.consume(client)); err != nil {
		return err
	}
	err = rig.DeliverUntilAcked(ctx, s.handle, "first") // so that the claim is the next write
	for i := 0; i < times && err == nil; i++ {
		err = s.round(ctx, strconv.Itoa(i))
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "FAILOVER keeps=%v replica=%s kills=%d refused=%d parked=%d lost=%d doubled=%d\n", s.keeps, s.state, times, s.refused, s.parked, s.lost, s.doubled)
	switch forgets := s.keeps == redis.MayForget; {
	case s.lost > 0, s.doubled > 0 && !forgets:
		return errors.New("effects are lost or doubled")
	case s.state == cut && s.refused+s.doubled != times:
		return errors.New("a claim has survived a cut line")
	case s.state != cut && s.refused == times:
		return errors.New("no primary was killed after an effect")
	}
	return nil
}

func (s *succession) consume(client *goredis.Client) (err error) {
	config := redis.Config{Keeps: s.keeps, Logger: rig.Quiet}
	if s.state == cut { // each claim waits for so long
		config.Confirm = 100 * time.Millisecond
	}
	if s.store, err = redis.New(client, config); err != nil {
		return err
	}
	mails, err := consumer.NewLeased(s.store, consumer.LeasedConfig{
		Config: consumer.Config{Name: "mails", Key: rig.ByID, StoreRetries: -1, BusyHold: -1, HandlerTimeout: rig.Patience, Logger: rig.Quiet}, Recovery: consumer.Manual(),
	})
	if err != nil {
		return err
	}
	s.handle = mails.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		s.effects[msg.UUID]++
		if then := s.afterEffect; then != nil {
			s.afterEffect = nil
			then()
		}
		return nil, nil
	})
	return nil
}

func (s *succession) round(ctx context.Context, id string) (err error) {
	line := s.line
	if line.Cut(s.state == cut); s.state == lagging {
		line.Lag(lag)
	}
	s.afterEffect = func() { err = s.failOver(ctx) }
	if refusal := rig.Deliver(ctx, s.handle, id); s.afterEffect != nil {
		if refusal == nil {
			return errors.New("a new message is acked without an effect")
		}
		s.refused++
		s.afterEffect, err = nil, s.failOver(ctx)
	}
	if err == nil {
		err = rig.DeliverUntilAcked(ctx, s.handle, id)
	}
	if err != nil {
		return err
	}
	if s.state == lagging && s.effects[id] == 1 && line.Hindered() == 0 { // a claim that is lost may never have reached it
		return errors.New("a claim has passed the line without a lag")
	}
	return s.count(ctx, id)
}

func (s *succession) count(ctx context.Context, id string) error {
	claim, err := dedup.NewClaimID("mails", dedup.Key{Scope: dedup.Global, ID: id})
	if err != nil {
		return err
	}
	found, err := s.store.FindRecord(ctx, claim)
	switch {
	case err != nil:
		return err
	case s.effects[id] > 1:
		s.doubled++
	case found.Record.Failure == dedup.ClassIndeterminate:
		s.parked++
	case s.effects[id] == 0:
		s.lost++
	}
	return nil
}
