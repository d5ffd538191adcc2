package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
)

// lease is how long an order waits after its worker has died. It is short, so that you need not
// wait; the default of 30 s suits a real system.
const lease = 2 * time.Second

// post holds a worker process's configuration and connections.
type post struct {
	Schema string            // of the tables
	URLs   map[string]string // where the providers take payments

	pool  *pgxpool.Pool
	queue message.Subscriber
}

// takeUp reads the process's configuration and opens its connections.
func takeUp(ctx context.Context) (p post, err error) {
	if err := json.Unmarshal([]byte(os.Args[1]), &p); err != nil {
		return p, fmt.Errorf("read argument: %w", err)
	}
	config, err := pgxpool.ParseConfig(os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		return p, err
	}
	config.ConnConfig.RuntimeParams["search_path"] = p.Schema
	config.MaxConns = 12
	if p.pool, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		return p, err
	}
	p.queue, err = newQueue(p.pool)
	return p, err
}

// worker is the paying process, and its replacements after a kill.
type worker struct {
	kills chan chan struct{} // each is closed when the process is dead
}

// run keeps a process running until ctx ends.
func (w worker) run(ctx context.Context, p post) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	told, err := json.Marshal(p)
	if err != nil {
		return err
	}
	for {
		process := exec.Command(self, string(told))
		process.Stderr = os.Stderr
		if err := process.Start(); err != nil {
			return fmt.Errorf("start worker: %w", err)
		}
		ended := make(chan error, 1)
		go func() { ended <- process.Wait() }()
		select {
		case <-ended:
			return fmt.Errorf("worker ended by itself: %s", process.ProcessState)
		case dead := <-w.kills:
			_ = process.Process.Kill()
			<-ended
			close(dead)
		case <-ctx.Done():
			_ = process.Process.Kill()
			<-ended
			return nil
		}
	}
}

// kill ends the process as a power cut would: nothing deferred runs in it.
func (w worker) kill(ctx context.Context) {
	dead := make(chan struct{})
	select {
	case w.kills <- dead:
		<-dead
	case <-ctx.Done():
	}
}
