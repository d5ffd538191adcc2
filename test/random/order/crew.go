package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/testing/child"
)

// points are where relays die.
var points = []string{
	failpoint.RelayPage, failpoint.RelayPublished, failpoint.RelaySaving, failpoint.RelayWindow, failpoint.RelayHandOver,
	failpoint.KafkaCommit,
}

// mostHits is how often a relay passes a point at most before it dies there.
const mostHits = 300

// crew are the relay processes and what happens to them.
type crew struct {
	bed    *bed
	random *rand.Rand
	calmed chan struct{}
	once   sync.Once

	mu     sync.Mutex // guards the rest
	relays []*child.Process
	kills  int
	frozen int
}

func newCrew(b *bed) *crew {
	return &crew{bed: b, random: rand.New(rand.NewPCG(b.Seed+uint64(b.number), 1<<40)), calmed: make(chan struct{})}
}

// calm lets the relays work on in peace.
func (c *crew) calm() { c.once.Do(func() { close(c.calmed) }) }

// run keeps relays going and hurts them, until ctx ends.
func (c *crew) run(ctx context.Context) error {
	defer c.killAll()
	tick := time.NewTicker(c.bed.Every)
	defer tick.Stop()
	for {
		if err := c.keep(ctx); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// keep hurts the relays once, and starts those that have ended.
func (c *crew) keep(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	calm := isClosed(c.calmed)
	if !calm && len(c.relays) > 0 {
		c.hurt(ctx)
	}
	c.relays = slices.DeleteFunc(c.relays, func(one *child.Process) bool {
		if one.Ended() && signaled(one) {
			c.kills++
		}
		return one.Ended()
	})
	for len(c.relays) < c.bed.Relays {
		one, err := c.start(!calm)
		if err != nil {
			return err
		}
		c.relays = append(c.relays, one)
	}
	return nil
}

func (c *crew) killAll() {
	for _, one := range c.relays {
		one.End(syscall.SIGKILL)
	}
}

// rest ends the relays in peace, and calls do while there are none: what they have published is saved then.
func (c *crew) rest(ctx context.Context, do func(context.Context) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.killAll()
	for {
		began := time.Now()
		last, err := c.start(false)
		if err != nil {
			return err
		}
		for done := false; !done && !last.Ended(); sleep(ctx, 20*time.Millisecond) {
			done, _ = c.bed.publishedSince(ctx, began) // the database may be in trouble, too
		}
		last.Signal(syscall.SIGTERM)
		if last.Wait() == nil {
			return do(ctx)
		}
	}
}

// hurt does something to one relay, or to all.
func (c *crew) hurt(ctx context.Context) {
	victim := c.relays[c.random.IntN(len(c.relays))]
	switch c.random.IntN(8) {
	case 0, 1:
		victim.End(syscall.SIGKILL)
	case 2, 3:
		victim.Signal(syscall.SIGTERM) // hands over, or dies while it does
	case 4:
		// Longer than the lease: when it wakes, another relay has its buckets.
		victim.Signal(syscall.SIGSTOP)
		c.frozen++
		time.AfterFunc(1300*time.Millisecond, func() { victim.Signal(syscall.SIGCONT) })
	case 5:
		if c.random.IntN(4) > 0 {
			return
		}
		// All of them, for longer than the stream remembers ids.
		c.killAll()
		sleep(ctx, duplicateWindow+time.Second)
	}
}

// start runs a relay. One that is doomed dies at a failpoint sooner or later, or is of the last release.
func (c *crew) start(doomed bool) (*child.Process, error) {
	if doomed && c.bed.earlier != "" && c.random.IntN(2) == 0 {
		database, kafka := c.bed.database.Service(), c.bed.broker.server.Service
		command := exec.CommandContext(context.Background(), c.bed.earlier,
			database.Address, database.Password, kafka.Kafka, kafka.KafkaUser, kafka.KafkaPassword)
		command.Stderr = os.Stderr
		return child.Start(command)
	}
	command := child.Self(context.Background(), child.JSON(relayVariable, job{c.bed.database.Service(), c.bed.Broker, c.bed.broker.server.Service, doomed}))
	if doomed {
		point := points[c.random.IntN(len(points))]
		command.Env = append(command.Env, fmt.Sprintf("ONCEBOX_FAILPOINT=%s:%d", point, 1+c.random.IntN(mostHits)))
		if point == failpoint.RelayHandOver {
			command.Env = append(command.Env, "ONCEBOX_FAILPOINT="+point)
		}
	}
	return child.Start(command)
}

// signaled reports whether any signal has ended a relay, which has then handed nothing over.
func signaled(relay *child.Process) bool {
	exit, ok := errors.AsType[*exec.ExitError](relay.Wait())
	return ok && !exit.Exited()
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
