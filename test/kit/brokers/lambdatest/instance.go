// Package lambdatest stands in for AWS Lambda. An [Instance] drives a process through the runtime API on loopback, and a
// [Mapping] feeds it from a queue. It has no throttling, scaling, batching window or limit of memory.
package lambdatest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

// Errors of a call.
var (
	// ErrFailed wraps the text of the function's own error.
	ErrFailed = errors.New("the function has failed")
	// ErrKilled means that the call has timed out, or that its context has ended.
	ErrKilled = errors.New("the instance is killed")
)

// Instance is an execution environment. Its process starts with the first call, and with the next after it has ended. It is
// frozen between calls. Calls must not overlap.
type Instance struct {
	// Program is the path of the function, and Env its whole environment beside the address of the API.
	Program string
	Env     []string
	// Timeout begins when the process asks for its call.
	Timeout time.Duration
	// Log gets the output. Defaults to none.
	Log io.Writer

	process *process // nil unless one is frozen or in a call
}

// Invoke makes a call, and returns its answer. If ctx ends first, that kills the process.
func (i *Instance) Invoke(ctx context.Context, event []byte) (answer []byte, err error) {
	if i.process == nil {
		err = i.start(ctx)
	}
	var said outcome
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, i.Timeout)
		defer cancel()
		said, err = i.process.call(ctx, event)
	}
	switch {
	case err != nil:
		i.Close()
		return nil, err
	case said.failed:
		return nil, fmt.Errorf("%w: %s", ErrFailed, said.body)
	}
	return said.body, nil
}

// Close kills the process, and waits for its end.
func (i *Instance) Close() {
	if p := i.process; p != nil {
		_ = p.command.Process.Kill() // it may have ended
		<-p.ended
		p.api.Close()
		i.process = nil
	}
}

func (i *Instance) start(ctx context.Context) error {
	p := &process{calls: make(chan call, 1), outcomes: make(chan outcome, 1), idle: make(chan struct{}, 1), ended: make(chan struct{})}
	routes := http.NewServeMux()
	routes.HandleFunc("GET /2018-06-01/runtime/invocation/next", p.next)
	routes.HandleFunc("POST /2018-06-01/runtime/invocation/{id}/{outcome}", p.answer)
	p.api, p.command = httptest.NewServer(routes), exec.CommandContext(context.WithoutCancel(ctx), i.Program)
	p.command.Env = append([]string{"AWS_LAMBDA_RUNTIME_API=" + p.api.Listener.Addr().String()}, i.Env...)
	p.command.Stdout, p.command.Stderr, p.command.SysProcAttr = i.Log, i.Log, daemon.Attributes(nil, syscall.SIGKILL)
	if err := p.command.Start(); err != nil {
		p.api.Close()
		return err
	}
	go func() { defer close(p.ended); _ = p.command.Wait() }() // Close waits for it
	i.process = p
	return p.freezeWhenIdle(ctx)
}

type call struct {
	event    []byte
	deadline time.Time
}

type outcome struct {
	body   []byte
	failed bool
}

type process struct {
	command  *exec.Cmd
	api      *httptest.Server
	calls    chan call
	outcomes chan outcome
	idle     chan struct{} // has a value when it has asked for its next call
	ended    chan struct{}
}

func (p *process) call(ctx context.Context, event []byte) (outcome, error) {
	deadline, _ := ctx.Deadline()
	p.calls <- call{event, deadline}
	if err := p.command.Process.Signal(syscall.SIGCONT); err != nil {
		return outcome{}, err
	}
	if err := p.freezeWhenIdle(ctx); err != nil {
		return outcome{}, err
	}
	return <-p.outcomes, nil // the client answers before it asks again
}

func (p *process) freezeWhenIdle(ctx context.Context) error {
	select {
	case <-p.idle:
		return p.command.Process.Signal(syscall.SIGSTOP)
	case <-p.ended:
		return fmt.Errorf("the function has ended: %v", p.command.ProcessState)
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrKilled, ctx.Err())
	}
}

func (p *process) next(w http.ResponseWriter, _ *http.Request) {
	p.idle <- struct{}{}
	select {
	case one := <-p.calls:
		w.Header().Set("Lambda-Runtime-Aws-Request-Id", rand.Text())
		w.Header().Set("Lambda-Runtime-Deadline-Ms", strconv.FormatInt(one.deadline.UnixMilli(), 10))
		_, _ = w.Write(one.event) // it fails if the process is killed
	case <-p.ended:
	}
}

func (p *process) answer(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	p.outcomes <- outcome{body, err != nil || r.PathValue("outcome") != "response"}
	w.WriteHeader(http.StatusAccepted)
}
