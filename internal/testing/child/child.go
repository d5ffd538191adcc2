// Package child starts the processes that tests kill, freeze or question. Most are the running binary again: a variable in
// the environment tells TestMain, main or the test to act as the child.
//
//	worker, err := child.Start(child.Self(ctx, child.JSON(workerVariable, job)))
//
// The package only starts and ends processes. What an end means is for the test to judge. For servers, see package daemon.
package child

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// Command returns a command with this process's environment and standard error, and further variables, as in "NAME=value".
// Its process is killed when ctx ends.
func Command(ctx context.Context, program string, variables ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, program)
	command.Env, command.Stderr = append(os.Environ(), variables...), os.Stderr
	return command
}

// Self is [Command] for the running binary.
func Self(ctx context.Context, variables ...string) *exec.Cmd {
	return Command(ctx, os.Args[0], variables...)
}

// Rerun is [Self] with the flag that runs only the test or subtest t.
func Rerun(ctx context.Context, t testing.TB, variables ...string) *exec.Cmd {
	command := Self(ctx, variables...)
	command.Args = append(command.Args, "-test.run=^"+strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^")+"$")
	return command
}

// JSON returns a variable that holds a value as JSON. It panics if the value has no such form.
func JSON(name string, value any) string {
	encoded, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return name + "=" + string(encoded)
}

// Output runs a command, and returns all that it prints, on both streams.
func Output(command *exec.Cmd) (string, error) {
	command.Stderr = nil
	printed, err := command.CombinedOutput()
	return string(printed), err
}

// Build runs go build. An error includes the compiler's output.
func Build(ctx context.Context, args ...string) error {
	if printed, err := Output(exec.CommandContext(ctx, "go", append([]string{"build"}, args...)...)); err != nil {
		return fmt.Errorf("go build %s: %w\n%s", strings.Join(args, " "), err, printed)
	}
	return nil
}

// Killed reports whether err is the result of a process that SIGKILL has ended, as a failpoint does.
func Killed(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
}

// Process is a started command. Unlike [exec.Cmd], it can be waited for and ended more than once, from any goroutine.
type Process struct {
	process *os.Process
	done    chan struct{}
	result  error // set before done is closed
}

// Start starts a command. Its pipes are closed as soon as it ends, so output that was not read by then is lost.
func Start(command *exec.Cmd) (*Process, error) {
	if err := command.Start(); err != nil {
		return nil, err
	}
	p := &Process{process: command.Process, done: make(chan struct{})}
	go func() {
		p.result = command.Wait()
		close(p.done)
	}()
	return p, nil
}

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Wait waits for the end, and returns the result of [exec.Cmd.Wait].
func (p *Process) Wait() error {
	<-p.done
	return p.result
}

// Signal sends a signal, unless the process has ended.
func (p *Process) Signal(signal os.Signal) { _ = p.process.Signal(signal) }

// End sends a signal, and waits for the end.
func (p *Process) End(signal os.Signal) {
	p.Signal(signal)
	<-p.done
}
