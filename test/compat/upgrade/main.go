// Command upgrade replaces the processes of the last release by those of this tree, one after another and under load, and
// goes a step back in between. It then turns encryption on while a process of the release still runs, and rotates the
// key. Each order must have one invoice and one event in plain text at the end.
//
// The release's service is built from the same file as ours, which uses what both have. Run it by `make upgrade`.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/random/rig/release"
)

// service is built with each library.
var service = release.Program{"test/compat/upgrade/service"}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "upgrade:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	if len(args) > 0 {
		return errors.New("it takes no arguments")
	}
	last, err := release.Last(ctx)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "oncebox-upgrade-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	before, err := service.Build(ctx, last, dir)
	if err != nil {
		return err
	}
	after, err := service.Build(ctx, "", dir)
	if err != nil {
		return err
	}
	s, err := open(ctx, fmt.Sprintf("upgrade_%d", time.Now().UnixNano()), before)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close(context.WithoutCancel(ctx))) }()
	if err := s.replace(ctx, before, after); err != nil {
		return err
	}
	found, err := s.count(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, found)
	if found.lost+found.doubled+found.buried+found.ciphertext > 0 {
		return errors.New("not each order has had its effect once")
	}
	if found.keys != 2 {
		return errors.New("the outbox was not encrypted with two keys: the run proves nothing")
	}
	return nil
}

// processes is how many services there are, and pause how long each step is watched.
const (
	processes = 3
	pause     = 2 * time.Second
)

// replace replaces each process, one of them by SIGKILL, while orders come.
func (s *shop) replace(ctx context.Context, before, after string) error {
	var old, fresh []*child.Process
	defer func() {
		for _, one := range append(old, fresh...) {
			end(one, syscall.SIGTERM)
		}
	}()
	start := func(program string, among *[]*child.Process) error {
		one, err := s.start(program)
		*among = append(*among, one)
		return err
	}
	for range processes {
		if err := start(before, &old); err != nil {
			return err
		}
	}
	ordering, enough := context.WithCancel(ctx)
	defer enough()
	ordered := make(chan error, 1)
	go func() { ordered <- s.order(ordering) }()
	time.Sleep(pause)
	if err := s.run(ctx, after, "migrate"); err != nil {
		return err
	}
	for i, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGTERM} {
		if err := start(after, &fresh); err != nil {
			return err
		}
		time.Sleep(pause)
		end(old[i], signal)
		time.Sleep(pause)
	}
	if err := start(before, &old); err != nil { // as when a release is taken back
		return err
	}
	time.Sleep(pause)
	end(fresh[0], syscall.SIGKILL)
	time.Sleep(pause)
	running := []*child.Process{fresh[1], fresh[2], old[processes]}
	err := s.encrypt(after, running)
	fresh = append(fresh, running...)
	enough()
	return errors.Join(err, <-ordered, s.settle(ctx))
}

// encrypt restarts the running processes one by one with a keyset, and again with its rotation.
func (s *shop) encrypt(program string, running []*child.Process) error {
	keys, err := sealed.New()
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		if err == nil {
			s.keyset, err = keys.Reveal()
		}
		for i := 0; i < len(running) && err == nil; i++ {
			end(running[i], signal)
			running[i], err = s.start(program)
			time.Sleep(pause)
		}
		if err == nil {
			keys, err = keys.Rotate()
		}
	}
	return err
}

// end ends a process, unless it could not be started.
func end(one *child.Process, signal syscall.Signal) {
	if one != nil {
		one.End(signal)
	}
}

// order sends orders until ctx ends, some of them twice.
func (s *shop) order(ctx context.Context) error {
	for number := 0; ctx.Err() == nil; number++ {
		for _, one := range []int{number, number / 2} {
			if one != number && number%5 > 0 {
				continue
			}
			id := fmt.Sprint(one)
			err := s.broker.Publish(context.WithoutCancel(ctx), s.name+"_orders", brokers.Message{Key: id, Headers: map[string]string{"order_id": id}, Payload: []byte("{}")})
			if err != nil {
				return fmt.Errorf("order: %w", err)
			}
		}
		s.orders = number + 1
		time.Sleep(time.Millisecond)
	}
	return nil
}
