package joined

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime"
	"time"
)

// Savepoints of one transaction share its locks and settings, so they would not protect one goroutine from another. While one has a
// transaction open, the others wait, unless they use that transaction. Its own statements can't wait, and need not.

// mostWait is for a statement whose context never ends.
const mostWait = time.Minute

var errWaited = errors.New("a statement has waited for the transaction of another goroutine of its handler, or for its advisory lock; " +
	"run it in that transaction, or don't wait for it there")

// Goroutine returns the number of the calling one. It does not stop the world. Go has no other way to tell; its stack begins with "goroutine 7 [running]".
func Goroutine() string {
	var stack [32]byte
	return goroutineOf(stack[:runtime.Stack(stack[:], false)])
}

// goroutineOf takes each call for another goroutine if a later Go prints no number. Then a statement waits and fails, where it might
// otherwise run in the savepoint of another goroutine.
func goroutineOf(stack []byte) string {
	rest, named := bytes.CutPrefix(stack, []byte("goroutine "))
	number, _, whole := bytes.Cut(rest, []byte(" "))
	if !named || !whole || len(number) == 0 || len(bytes.Trim(number, "0123456789")) > 0 {
		return rand.Text()
	}
	return string(number)
}

// inTurn is [use] for a statement of the transaction own, or of none.
func inTurn[T Execer](ctx context.Context, of HandlerOn[T], own *Savepoint, statements func(T, *Savepoints) error) error {
	return once(ctx, of, func(all *Savepoints) *waiting {
		if own != nil || all.isFree() || all.owner == Goroutine() {
			return nil
		}
		return &all.freed
	}, statements)
}

// once is [use] as soon as waits returns nil.
func once[T Execer](ctx context.Context, of HandlerOn[T], waits func(*Savepoints) *waiting, statements func(T, *Savepoints) error) error {
	of.Savepoints().running.Add(1)
	defer of.Savepoints().running.Add(-1)
	for {
		var free chan struct{}
		err := use(ctx, of, func(tx T, all *Savepoints) error {
			at := waits(all)
			if at == nil {
				return statements(tx, all)
			}
			if *at == nil {
				*at = make(waiting)
			}
			free = *at
			return nil
		})
		if free == nil {
			return err
		}
		select {
		case <-free:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", errWaited, ctx.Err())
		case <-time.After(mostWait):
			return Refuse(ctx, of, errWaited)
		}
	}
}

// isFree is true after a refusal too, since nothing will commit then.
func (s *Savepoints) isFree() bool { return len(s.stack) == 0 || s.refused != nil }

func (s *Savepoints) wake() {
	if s.isFree() {
		s.freed.wake()
	}
}

// waiting is nil unless a goroutine waits.
type waiting chan struct{}

func (w *waiting) wake() {
	if *w != nil {
		close(*w)
		*w = nil
	}
}
