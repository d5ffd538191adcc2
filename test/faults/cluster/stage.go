package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/env/mongod"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

const (
	// patience bounds each wait for a fact, while no payment is booked.
	patience = 5 * time.Minute
	// An account has about this many payments.
	paymentsOfAccount = 25
	// inARow is how many payments of one tenant follow each other.
	inARow = 50
)

// tenants from "m" on begin on the second shard.
var tenants = []string{"acme", "north", "bolt", "orbit", "crane", "pine", "delta", "quill"}

// stage is one scene's database, topics and workers. Its methods panic with a [failure].
type stage struct {
	ctx     context.Context //nolint:containedctx // it lives as long as the scene
	cluster *mongod.Cluster
	store   *mongodb.Store
	broker  brokers.Broker
	job     job
	log     *os.File
	workers [2]*child.Process

	messages, acts, sent int
	shown                []string
}

type failure struct{ error }

func must(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func got[T any](value T, err error) T {
	must(err)
	return value
}

// play runs a scene, and returns its books.
func play(ctx context.Context, cluster *mongod.Cluster, one scene, messages int, out io.Writer) (found books, err error) {
	name := one.name + "_" + strings.ToLower(rand.Text()[:8])
	s := &stage{ctx: ctx, cluster: cluster, messages: messages, acts: one.acts + 1, job: job{
		URL: cluster.URL(), Database: name, Broker: one.broker, Payments: name + "_payments", Balances: name + "_balances", Batch: one.batch,
	}}
	defer func() {
		fault := recover()
		if failed, is := fault.(failure); is {
			logged, _ := os.ReadFile(s.log.Name())
			err = fmt.Errorf("%w\nthe workers' log ends:\n%s", failed.error, daemon.Tail(logged))
		} else if fault != nil {
			panic(fault)
		}
		s.clear()
	}()
	if s.log, err = os.CreateTemp("", "oncebox-cluster-log-"); err != nil {
		return found, err
	}
	began := time.Now()
	s.set()
	one.play(s)
	s.publish(s.messages - s.sent)
	found = s.drain()
	fmt.Fprintf(out, "%-9s %s in %v, on %s: %s\n", one.name, found, time.Since(began).Round(time.Second), one.broker, strings.Join(s.shown, "; "))
	return found, nil
}

func (s *stage) set() {
	s.store = got(openStore(s.job.URL, s.job.Database))
	s.administer(bson.D{{Key: "balancerStop", Value: 1}})
	s.administer(bson.D{{Key: "enableSharding", Value: s.job.Database}, {Key: "primaryShard", Value: s.cluster.Sets[0].Name}})
	s.place(map[string]string{"": s.cluster.Sets[0].Name, "m": s.cluster.Sets[1].Name})
	s.broker = got(brokers.Open(s.ctx, s.job.Broker, brokers.Environment()))
	must(errors.Join(s.broker.Make(s.ctx, s.job.Payments), s.broker.Make(s.ctx, s.job.Balances)))
	for i := range s.workers {
		s.start(i, "")
	}
}

func (s *stage) place(ranges map[string]string) {
	must(s.store.Shard(s.ctx, mongodb.Placement{Ranges: ranges, Collections: map[string]string{"accounts": "tenant"}}))
}

func (s *stage) administer(command bson.D) {
	must(s.store.Database().Client().Database("admin").RunCommand(s.ctx, command).Err())
}

func (s *stage) clear() {
	for _, one := range s.workers {
		if one != nil {
			one.End(syscall.SIGKILL)
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), 10*time.Second)
	defer cancel()
	if s.broker != nil {
		_ = errors.Join(s.broker.Remove(ctx, s.job.Payments), s.broker.Remove(ctx, s.job.Balances))
		s.broker.Close()
	}
	if s.store != nil {
		_ = s.store.Database().Client().Disconnect(ctx)
	}
	if s.log != nil {
		_ = errors.Join(s.log.Close(), os.Remove(s.log.Name()))
	}
}

// start replaces a worker by one that kills itself at the failpoint, if there is one.
func (s *stage) start(number int, failpoint string) {
	if s.workers[number] != nil {
		s.workers[number].End(syscall.SIGKILL)
	}
	told := s.job
	told.Member = fmt.Sprint("worker-", number)
	worker := child.Self(context.Background(), child.JSON(workerVariable, told), "ONCEBOX_FAILPOINT="+failpoint)
	worker.Stderr, worker.SysProcAttr = s.log, daemon.Attributes(nil, syscall.SIGKILL)
	s.workers[number] = got(child.Start(worker))
}

// until waits for a fact. Errors count as "not yet", since the cluster is being broken.
func (s *stage) until(what string, holds func(ctx context.Context) (bool, error)) {
	for before := 0; ; {
		err := s.poll(holds)
		if err == nil {
			return
		}
		ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
		booked, _ := s.booked(ctx) // 0 after an error
		if cancel(); booked <= before {
			must(fmt.Errorf("waited in vain until %s, with %d of %d payments booked: %w", what, booked, s.sent, err))
		}
		before = booked
	}
}

// poll asks until the fact holds, or patience is over.
func (s *stage) poll(holds func(ctx context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	return await.DespiteErrors(ctx, 50*time.Millisecond, func() (bool, error) { return holds(ctx) })
}

// publish sends further payments. Each is sent again with the following ones of its tenant, so both workers meet it.
func (s *stage) publish(count int) {
	for end := s.sent + count; s.sent < end; {
		tenant := tenants[s.sent/inARow%len(tenants)]
		var row []brokers.Message
		for ; s.sent < end && len(row) < inARow; s.sent++ {
			account := fmt.Sprint(tenant, "-", s.sent%5, "-", s.sent/(len(tenants)*paymentsOfAccount*5))
			row = append(row, brokers.Message{Key: tenant, Headers: map[string]string{"tenant": tenant, "account": account, "payment": fmt.Sprint(s.sent)}})
		}
		must(s.broker.Publish(s.ctx, s.job.Payments, append(row, row...)...))
	}
}

// booked counts the payments in the accounts.
func (s *stage) booked(ctx context.Context) (int, error) {
	var sums []struct{ Sum int }
	cursor, err := s.store.Database().Collection("accounts").Aggregate(ctx, []bson.M{{"$group": bson.M{"_id": nil, "sum": bson.M{"$sum": "$count"}}}})
	if err == nil {
		err = cursor.All(ctx, &sums)
	}
	if len(sums) == 0 {
		return 0, err
	}
	return sums[0].Sum, err
}

// underLoad begins an act: it waits for the payments so far, sends more, and returns as soon as the first of those is booked.
func (s *stage) underLoad() {
	before := s.sent
	s.until("the payments so far are booked", func(ctx context.Context) (bool, error) {
		booked, err := s.booked(ctx)
		if booked < before {
			time.Sleep(200 * time.Millisecond) // the count is heavy
		}
		return booked >= before, err
	})
	s.publish(s.messages / s.acts)
	s.until("a new payment is booked", func(ctx context.Context) (bool, error) {
		booked, err := s.booked(ctx)
		return booked > before, err
	})
}

// show notes the proof of a fault.
func (s *stage) show(happened bool, format string, args ...any) {
	if !happened {
		must(fmt.Errorf("its fault did not happen: "+format, args...))
	}
	s.shown = append(s.shown, fmt.Sprintf(format, args...))
}
