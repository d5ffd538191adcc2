package memlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/reach"
)

// ErrAway is the error of a client during an outage, and after it was cut.
var ErrAway = reach.Down(errors.New("the broker can't be reached"))

var errNoGroup = errors.New("the topic has no such group")

// Client is how one process reaches a log. Each of its methods that returns an error may return [ErrAway].
type Client struct {
	log *Log
	cut bool
}

var (
	_ horizon.Log      = (*Client)(nil)
	_ horizon.Pausable = (*Client)(nil)
)

// Client returns a client for a new process.
func (l *Log) Client() *Client { return &Client{log: l} }

// Log returns the log that the client reaches.
func (c *Client) Log() *Log { return c.log }

// Cut disconnects the client for good, as kill -9 does. Its turns pass on at once, with their unacked messages.
func (c *Client) Cut() {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	c.cut = true
	c.log.reviewTurns()
}

func (c *Client) connected() bool { return !c.cut && !c.log.away }

// Ping returns nil if the client can reach the log.
func (c *Client) Ping() error {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if !c.connected() {
		return ErrAway
	}
	return nil
}

// request calls serve with the mutex held, if the client can reach the log.
func (c *Client) request(name string, serve func(*topic) error) error {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if !c.connected() {
		return ErrAway
	}
	return serve(c.log.topic(name))
}

// duplicateWindow is JetStream's default.
const duplicateWindow = 2 * time.Minute

// Publish stores a message, unless the topic keeps a copy with the same identity that is at most two minutes old, or for
// which isDoubted reports true. isDoubted must neither change the copy nor use the log.
func (c *Client) Publish(name string, message Message, identity string, isDoubted func(first Message) bool) error {
	return c.request(name, func(t *topic) error {
		offset, ok := t.copies[identity]
		if ok && offset >= t.deleted {
			if first := t.messages[offset]; time.Since(first.At) <= duplicateWindow || isDoubted(first) {
				return nil
			}
		}
		t.copies[identity] = len(t.messages)
		t.append(message)
		return nil
	})
}

// Horizon returns how long messages are kept, or [horizon.Forever].
func (c *Client) Horizon(context.Context, string) (time.Duration, error) {
	if err := c.Ping(); err != nil {
		return 0, err
	}
	return cmp.Or(c.log.keeps, horizon.Forever), nil
}

// Backlog implements [horizon.Pausable].
func (c *Client) Backlog(context.Context, string) horizon.Backlog {
	if c.Ping() != nil {
		return horizon.Backlog{Limit: "the stream's limits"}
	}
	return horizon.Backlog{Keeps: c.log.keeps}
}

// Position implements [horizon.Log]. It returns an offset, since in simulated time the next message may have the time of the last.
func (c *Client) Position(_ context.Context, group, name string, from time.Time) (at horizon.Position, err error) {
	err = c.request(name, func(t *topic) error {
		if t.groups[group] != nil {
			return horizon.ErrHasPosition
		}
		offset := len(t.messages)
		if !from.IsZero() {
			offset = t.offsetAt(from)
		}
		if offset > t.deleted {
			at.Offsets = map[int32]int64{0: int64(offset)}
		}
		return nil
	})
	return at, err
}

// Lost implements [horizon.Log].
func (c *Client) Lost(_ context.Context, name string) (sign string, err error) {
	err = c.request(name, func(t *topic) error {
		if t.deleted > 0 {
			sign = fmt.Sprintf("its stream still holds %d of %d messages", len(t.messages)-t.deleted, len(t.messages))
		}
		return nil
	})
	return sign, err
}

// Unread implements [horizon.Log]. It includes the messages in flight, and fails for an unknown group.
func (c *Client) Unread(_ context.Context, group, name string) (count int64, err error) {
	err = c.request(name, func(t *topic) error {
		g, ok := t.groups[group]
		if !ok {
			return errNoGroup
		}
		count = int64(len(t.messages) - g.next + len(g.unacked))
		return nil
	})
	return count, err
}

// HasReadSince reports whether a group is known to have acked a message after a time; see whole.Positioned.
func (c *Client) HasReadSince(_ context.Context, group, name string, since time.Time) bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	g, ok := c.log.topic(name).groups[group]
	return ok && c.connected() && g.lastAck.After(since)
}
