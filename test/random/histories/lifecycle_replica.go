package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// replica is a process of a lifecycle. It reads the stream all the time, on connections of its own.
type replica struct {
	words
	cycle   *cycle
	readers []*reader
	log     transcript

	proxy        *pgproxy.Proxy
	cancel       context.CancelFunc
	cancelled    <-chan struct{}
	ended        chan error
	doomed, dead atomic.Bool
}

const pollEvery = 100 * time.Millisecond

// launch returns once the service runs.
func (p *replica) launch(ctx context.Context, name string) (err error) {
	config := p.cycle.bed.pool.Config()
	if p.proxy, err = pgproxy.Start(config); err != nil {
		return err
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return errors.Join(err, p.proxy.Close())
	}
	var stream sqlqueue.Broker
	stream.Subscriber.Lease, stream.Subscriber.PollInterval = time.Second, pollEvery
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{}), oncebox.Config{
		Broker: stream, NoSignals: true, NoRelay: true, NoSweeper: true, NoMetrics: true, LookEvery: -1,
		Logger: slog.New(slog.NewTextHandler(io.MultiWriter(&p.log, &p.cycle.log), nil)).With("process", name),
	})
	oncebox.Describe(s, oncebox.Type[usual[first]]{Name: credited})
	for _, r := range p.readers {
		p.subscribe(s, r)
	}
	started := make(chan struct{})
	s.Go(func(ctx context.Context) error { close(started); <-ctx.Done(); return nil })
	ctx, p.cancel = context.WithCancel(ctx)
	p.cancelled, p.ended = ctx.Done(), make(chan error, 1)
	p.cycle.ending.Go(func() {
		defer p.proxy.Close()
		defer pool.Close()
		defer p.cancel()
		p.ended <- s.Run(ctx)
	})
	select {
	case err := <-p.ended:
		return &fault{stalled, "a harmless deployment is refused", fmt.Sprint(err)}
	case <-started:
		return nil
	}
}

func (p *replica) subscribe(s *service, r *reader) {
	if p.Has("handle-all") {
		oncebox.HandleAll(s, r.name, topic, func(ctx context.Context, tx pgx.Tx, all []usual[first]) (err error) {
			for i := 0; i < len(all) && err == nil; i++ {
				err = p.handle(oncebox.ContextOf(ctx, i), tx, r, all[i].ID)
			}
			return err
		})
	} else {
		oncebox.Handle(s, r.name, topic, func(ctx context.Context, tx pgx.Tx, one usual[first]) error { return p.handle(ctx, tx, r, one.ID) })
	}
	s.Configure(func(c *oncebox.Settings) {
		c.StartNow, c.StartAt, c.Rebuilds, c.Republish = r.startNow, r.startAt, r.rebuilds, r.republish
		c.MaxAttempts, c.NackDelay, c.Retention = 6, 20*time.Millisecond, 7*day
		if c.NoDefer = p.cycle.deferral == "no-defer"; !c.NoDefer {
			c.Defer.After, c.Defer.PollEvery, c.Defer.Concurrency = time.Millisecond, 200*time.Millisecond, 2
		}
		if p.cycle.holds {
			c.Defer.OnDead = consumer.HoldKey
		}
		if p.Has("lanes") {
			c.Concurrency = 2
		}
		if p.Has("batch") {
			c.Batch = 10
		}
	}, r.name)
}

const insertEntry = `INSERT INTO effect (deployment, id) VALUES ($1, $2)`

// handle fails only after it has written and published.
func (p *replica) handle(ctx context.Context, tx pgx.Tx, r *reader, id string) error {
	known, _ := p.cycle.byUUID.Load(id)
	m, own := known.(*sent), entry{r.name, id}
	if !p.dead.Load() {
		p.cycle.noteRun(p, r, m.intent)
	}
	if _, err := tx.Exec(ctx, insertEntry, own.By, own.ID); err != nil {
		return err
	}
	if err := oncebox.Publish(ctx, "booked", own); err != nil {
		return err
	}
	if p.doomed.Load() {
		p.die()
	}
	if _, broken := p.cycle.broken.Load(id); broken {
		return errBroken
	}
	for run := 0; run < 2 && m.Has("flaky"); run++ { // the failure of a batch may count against no message
		if _, has := p.cycle.stumbled.LoadOrStore(fmt.Sprint(own, run), true); !has {
			return errors.New("try again")
		}
	}
	return nil
}

// kill strikes in the next handler, if one comes within two polls.
func (p *replica) kill() {
	p.doomed.Store(true)
	select {
	case <-p.cancelled:
	case <-time.After(2 * pollEvery):
		p.die()
	}
}

// die cuts all connections for good, so that the database sees what it would after SIGKILL.
func (p *replica) die() {
	p.dead.Store(true)
	p.proxy.GoAway()
	p.cancel()
}

var pauseLine = regexp.MustCompile(`msg="consumer is (paused|resumed).* consumer=(\S+)`)

func (p *replica) saysPaused(r *reader) (paused bool) {
	for _, line := range pauseLine.FindAllStringSubmatch(p.log.String(), -1) {
		if line[2] == r.name {
			paused = line[1] == "paused"
		}
	}
	return paused
}
