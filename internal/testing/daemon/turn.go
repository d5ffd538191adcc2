package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

type waitingKey struct{}

// WithWaiting returns a copy of ctx in which [Turn] tells what it waits for: at once, and whenever that changes. An
// empty text means that the wait is over.
func WithWaiting(ctx context.Context, tell func(what string)) context.Context {
	return context.WithValue(ctx, waitingKey{}, tell)
}

// Turn serializes CPU-heavy server starts on this machine, since several at once take minutes. It blocks until no other
// server is starting; call next to let the following one start. Those who wait meanwhile are told the server's name.
func Turn(ctx context.Context, server string) (next func(), err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Join(cache, "oncebox"), 0o755); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(cache, "oncebox", "start.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lock(ctx, file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	// The text only informs others, so errors are ignored.
	_ = file.Truncate(0)
	_, _ = fmt.Fprintf(file, "process %d (%s) is starting %s", os.Getpid(), filepath.Base(os.Args[0]), server)
	return func() {
		_ = file.Truncate(0)
		_ = file.Close() // which unlocks it
	}, nil
}

// lock waits until the file is locked. The error names who holds it.
func lock(ctx context.Context, file *os.File) error {
	tell, is := ctx.Value(waitingKey{}).(func(string))
	if !is {
		tell = func(string) {}
	}
	defer tell("")
	again := time.NewTicker(100 * time.Millisecond) // a turn takes seconds
	defer again.Stop()
	for told := ""; syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil; {
		holder, _ := os.ReadFile(file.Name())
		if len(holder) == 0 {
			holder = []byte("another process is starting a server")
		}
		if what := fmt.Sprintf("%s, and holds %s", holder, file.Name()); what != told {
			told = what
			tell(what)
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return fmt.Errorf("it is not its turn: %s: %w", told, ctx.Err())
		}
	}
	return nil
}
