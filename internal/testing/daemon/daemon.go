package daemon

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// stopTimeout is how long a server may take to stop before it is killed.
	stopTimeout = 10 * time.Second
	// lookEvery is how often a starting server is asked whether it is ready.
	lookEvery = 20 * time.Millisecond
	// logTail is how much of a server's log an error includes.
	logTail = 4 << 10
)

// Config says what to run.
type Config struct {
	// Path is the program, Args its arguments. Path is required.
	Path string
	Args []string
	// Env are further environment variables, as in "NAME=value".
	Env []string
	// Dir is the working directory. Output goes to the file "log" in it. Required.
	Dir string
	// Account is the user to run as. Defaults to this process's user.
	Account *syscall.Credential
	// Ready checks whether the server answers. It is polled until it returns nil. Required.
	Ready func(ctx context.Context) error
	// Signal asks it to stop. Defaults to SIGTERM.
	Signal syscall.Signal
}

// Process is a running server.
type Process struct {
	command *exec.Cmd
	signal  syscall.Signal
	exited  chan struct{} // closed when the command has ended
}

// Start runs the program and waits until it is ready. ctx bounds only the start. An error includes the end of the
// server's log.
func Start(ctx context.Context, config Config) (*Process, error) {
	log, err := os.OpenFile(filepath.Join(config.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("make log: %w", err)
	}
	defer log.Close()
	if config.Signal == 0 {
		config.Signal = syscall.SIGTERM
	}
	p := &Process{
		command: exec.CommandContext(context.WithoutCancel(ctx), config.Path, config.Args...),
		signal:  config.Signal, exited: make(chan struct{}),
	}
	p.command.Env = append(os.Environ(), config.Env...)
	p.command.Stdout, p.command.Stderr = log, log
	p.command.Dir = config.Dir
	p.command.SysProcAttr = Attributes(config.Account, config.Signal)
	if err := p.command.Start(); err != nil {
		return nil, fmt.Errorf("run %s: %w", config.Path, err)
	}
	go func() {
		_ = p.command.Wait() // ProcessState has the result
		close(p.exited)
	}()
	if err := p.ready(ctx, config.Ready); err != nil {
		p.Stop()
		written, _ := os.ReadFile(log.Name())
		return nil, fmt.Errorf("%w\n%s", err, Tail(written))
	}
	return p, nil
}

// ready waits until the server answers or has ended.
func (p *Process) ready(ctx context.Context, answers func(context.Context) error) error {
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		err := answers(ctx)
		select {
		case <-p.exited: // a different server has answered
			return fmt.Errorf("%s ended: %v", filepath.Base(p.command.Path), p.command.ProcessState)
		default:
		}
		if err == nil {
			return nil
		}
		select {
		case <-p.exited:
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready: %w", filepath.Base(p.command.Path), errors.Join(err, ctx.Err()))
		case <-look.C:
		}
	}
}

// Stop asks the server to stop, waits for its end, and kills it if that takes too long. It
// does nothing once the server has ended.
func (p *Process) Stop() {
	select {
	case <-p.exited:
		return
	default:
	}
	_ = p.command.Process.Signal(p.signal)
	select {
	case <-p.exited:
		p.killGroup()
	case <-time.After(stopTimeout):
		p.Kill()
	}
}

// Kill ends the server and its children as a power cut would, and waits for its end.
func (p *Process) Kill() {
	p.killGroup()
	<-p.exited
}

// killGroup ends the server and what it has left behind.
// Freeze stops the process, or lets it go on.
func (p *Process) Freeze(frozen bool) error {
	if frozen {
		return p.command.Process.Signal(syscall.SIGSTOP)
	}
	return p.command.Process.Signal(syscall.SIGCONT)
}

func (p *Process) killGroup() { _ = syscall.Kill(-p.command.Process.Pid, syscall.SIGKILL) }

// FreePort returns a loopback port that is free now. It is below those that the kernel gives to outgoing connections,
// one of which would take it while a slow server starts.
func FreePort(ctx context.Context) (port int, err error) {
	const lowest, firstOutgoing, tries = 10_000, 32_768, 100
	var config net.ListenConfig
	for range tries {
		var listener net.Listener
		port = lowest + rand.IntN(firstOutgoing-lowest) //nolint:gosec // it is no secret
		if listener, err = config.Listen(ctx, "tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			return port, listener.Close()
		}
	}
	return 0, fmt.Errorf("find a free port: %w", err)
}

// Dial returns a readiness check that only connects to the loopback port.
func Dial(port int) func(context.Context) error {
	return func(ctx context.Context) error {
		var dialer net.Dialer
		conn, err := dialer.DialContext(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// Tail returns the end of a server's output.
func Tail(output []byte) string {
	if len(output) > logTail {
		output = output[len(output)-logTail:]
	}
	return string(output)
}
