// Package site defines the servers on which a story is played: some databases and one broker. Package memory below it
// simulates them, and package servers has real ones. Both keep the time of a bubble of package testing/synctest.
package site

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/roles"
)

// Databases is how many a site has. The last is that of a Neighbour.
const Databases = 4

// Neighbour is the number of another shop's database.
const Neighbour = Databases - 1

// Site is the servers of one history. It is opened, used and closed within one bubble. Databases are numbered from 0, and
// are made at their first use. A method panics if the site itself fails, since that says nothing about oncebox.
//
// Only links meet faults. All other methods work during an outage too.
type Site interface {
	// Link connects a new process to a database and to the broker.
	Link(database int) Link
	// Store returns a database as the command oncebox sees it. A restore outdates the result.
	Store(database int) *roles.Store

	// Book adds a line to the user's table, in a handler's transaction or through the handle of Joined. Books returns the committed lines, in their order.
	Book(ctx context.Context, tx any, line string) error
	Books(database int) []string

	// Backup copies what a database has committed, while its processes run. Restore goes back to the last copy, as to a dump
	// in a new database, and may be repeated. The database has no open link then.
	Backup(database int)
	Restore(database int)

	// Promote gives a database a new timeline, as a failover does. A real site does nothing.
	Promote(database int)

	// Send stores a producer's message.
	Send(topic string, message Message)
	// Stored returns all that a topic has ever stored, deleted messages too, in their order.
	Stored(topic string) []Message
	// Unread returns what a topic holds, from the oldest message that a group has not acked. An unknown group has acked none.
	Unread(group, topic string) []Message
	// Rewind makes a group that nobody reads go on at a time. The zero time deletes the group. An unknown group stays unknown.
	Rewind(group, topic string, to time.Time)
	// PrepareLanes does what the broker's page asks for before a group is read with Concurrency or HoldKey.
	PrepareLanes(group, topic string)

	// DatabaseAway and BrokerAway begin or end an outage. It ends open transactions, and loses nothing that was stored.
	DatabaseAway(database int, away bool)
	BrokerAway(away bool)

	// Sleep lets a long time pass at little cost. No link is open.
	Sleep(length time.Duration)
	// IsReal reports whether it has real servers, on which each simulated minute of polls takes about a second.
	IsReal() bool
	// Close ends all goroutines of the site. No link is open.
	Close()
}

// Open opens a site whose broker deletes messages at an age, or never if that is zero.
type Open func(keeps time.Duration) Site

// Link is what one process has of a site.
type Link interface {
	// Database returns an oncebox.Database of the site's type of transaction: *memory.Tx or pgx.Tx.
	Database() any
	Broker() broker.Broker
	// Loop reads a topic in order with the broker's plain client, and acks each message after nil. It ends with ctx, or at the first error.
	Loop(ctx context.Context, group, topic string, handle func(Message) error)

	// Kill cuts the link for good, as kill -9 does. Open transactions roll back, unacked messages come again, and
	// nothing that the process tries afterwards reaches a server.
	Kill()
	// KillAt kills at the nth call of the store from now, counted from 1: before it has its effect, or else before its answer.
	KillAt(n int, before bool)
	// Killed is closed by a kill.
	Killed() <-chan struct{}
	// LoseAnswer lets the nth call of the store from now have its effect, and then fail as a broken connection does.
	LoseAnswer(n int)
	// LostAnswers counts the calls that have failed in this way.
	LostAnswers() int

	// Close releases the link, once the service's Run has returned.
	Close()
}

// Message is a message of a topic.
type Message struct {
	ID       string
	Metadata map[string]string
	Payload  []byte
	// At is set by the broker.
	At time.Time
}
