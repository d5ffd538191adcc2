package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// Destination names the hosts; see [destination.Named].
func (c *connection) Destination(context.Context) destination.Broker {
	addresses := cmp.Or(c.config.URL, strings.Join(c.js.Conn().Opts.Servers, ","), c.js.Conn().Opts.Url)
	return destination.Broker{Kind: destination.NATS, Hosts: destination.Hosts(addresses)} // clusters may be joined under several names
}

// mostHeaderBytes is JetStream's limit, less the most that the sink adds.
const mostHeaderBytes = 1<<16 - 2000

// Refuse rejects a topic that is not a subject, and headers that are too large; see [destination.Refusing].
func (*connection) Refuse(message store.Message) error {
	if fault := headers.NATSSubjectFault(message.Topic); fault != "" {
		return errors.New("Topic: as a subject of NATS, it " + fault)
	}
	size := 0
	for name, value := range message.Headers {
		size += headers.NATSSize(name, value)
	}
	if size > mostHeaderBytes {
		return fmt.Errorf("Headers: encoded for NATS they have %d bytes, more than %d", size, mostHeaderBytes)
	}
	return nil
}

// HasReadSince asks when a durable has last acked; see whole.Positioned. A server forgets that when it restarts, and then the stream's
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
