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

// HasReadSince asks when a durable has last acked; see horizon.Positioned. A server forgets that when it restarts, and then the stream's
// last message may tell. Reading another one would need a further right.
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
	return acked.Consumer > 0 && slices.Equal(about.Config.Subjects, []string{topic}) && acked.Stream == about.State.LastSeq && about.State.LastTime.After(since)
}
