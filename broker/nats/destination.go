package nats

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/destination"
)

// Destination names the hosts; see [destination.Named].
func (c *connection) Destination(context.Context) destination.Broker {
	addresses := cmp.Or(c.config.URL, strings.Join(c.js.Conn().Opts.Servers, ","), c.js.Conn().Opts.Url)
	return destination.Broker{Kind: destination.NATS, Hosts: destination.Hosts(addresses)} // clusters may be joined under several names
}

// HasReadSince asks when a durable has last acked; see horizon.Positioned. A server forgets that when it restarts, and when a reader that
// keeps order resets the durable. Then the age of the message at the ack floor may tell.
func (c *connection) HasReadSince(ctx context.Context, group, topic string, since time.Time) bool {
	stream, err := c.streamOf(ctx, topic)
	if err != nil {
		return false
	}
	durable, err := stream.Consumer(ctx, group)
	if err != nil {
		return false
	}
	acked, about := durable.CachedInfo().AckFloor, stream.CachedInfo()
	if acked.Last != nil {
		return acked.Last.After(since)
	}
	// Without a count of acks, the floor may stand where the durable has started, or behind messages that have expired unread.
	wasRead := func(stored time.Time) bool {
		return stored.After(since) && (acked.Consumer > 0 || acked.Stream >= about.State.FirstSeq && stored.After(durable.CachedInfo().Created))
	}
	if slices.Equal(about.Config.Subjects, []string{topic}) && acked.Stream == about.State.LastSeq { // reading a message needs a further right
		return wasRead(about.State.LastTime)
	}
	stored, sequence := c.firstFrom(ctx, stream, topic, acked.Stream)
	return sequence == number(acked.Stream) && wasRead(stored)
}
