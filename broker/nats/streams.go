package nats

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/broker/internal/topics"
	"github.com/oncebox/oncebox/internal/reach"
)

// createdKeeps is the MaxAge of the streams of Create.
const createdKeeps = 7 * 24 * time.Hour

var errNoStream = fmt.Errorf("no stream takes this subject: name one with a mirror or sources in Subscriber.Stream, create one, or %w", reach.ErrNoTopic)

// errNoLeader is the answer of a cluster that is starting: "JetStream system temporarily unavailable".
var errNoLeader = &jetstream.APIError{ErrorCode: 10008}

// errNoPeers and errNoCluster are the answers of a JetStream that has fewer servers than a stream has replicas.
var errNoPeers, errNoCluster = &jetstream.APIError{ErrorCode: 10005}, &jetstream.APIError{ErrorCode: 10074}

// streamOf returns the stream from which a subject is read.
func (c *connection) streamOf(ctx context.Context, subject string) (jetstream.Stream, error) {
	stream, err := c.lookUp(ctx, subject)
	switch last := c.js.Conn().LastError(); {
	case err == nil:
		return stream, nil
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil, errNoStream
	case errors.Is(err, errNoLeader), errors.Is(err, natsgo.ErrReconnectBufExceeded):
		err = reach.Down(err)
	case reach.IsSilent(err) && errors.Is(last, natsgo.ErrPermissionViolation): // a forbidden request gets no answer
		err = last
	}
	return nil, fmt.Errorf("look up its stream: %w", err)
}

// lookUp finds a stream that is fed by others only by its name, since it has no subjects of its own.
func (c *connection) lookUp(ctx context.Context, subject string) (jetstream.Stream, error) {
	name, err := c.js.StreamNameBySubject(ctx, subject)
	if named := c.config.Subscriber.Stream; named != "" && named != name && (err == nil || errors.Is(err, jetstream.ErrStreamNotFound)) {
		switch fed, err := c.js.Stream(ctx, named); {
		case err != nil && !errors.Is(err, jetstream.ErrStreamNotFound):
			return nil, err
		case err == nil && (name == "" && mayGet(fed.CachedInfo().Config, subject) || renamesTo(fed.CachedInfo().Config, subject)):
			return fed, nil
		}
	}
	if err != nil {
		return nil, err
	}
	return c.js.Stream(ctx, name)
}

func feedsOf(config jetstream.StreamConfig) []*jetstream.StreamSource {
	if config.Mirror != nil {
		return []*jetstream.StreamSource{config.Mirror}
	}
	return config.Sources
}

// mayGet reports whether a stream has a mirror or a source that lets the subject through.
func mayGet(config jetstream.StreamConfig, subject string) bool {
	return slices.ContainsFunc(feedsOf(config), func(from *jetstream.StreamSource) bool {
		if len(from.SubjectTransforms) == 0 {
			return overlaps(cmp.Or(from.FilterSubject, ">"), subject)
		}
		return slices.ContainsFunc(from.SubjectTransforms, func(one jetstream.SubjectTransformConfig) bool {
			return overlaps(cmp.Or(one.Destination, one.Source, ">"), subject)
		})
	})
}

// renamesTo reports whether a stream gives other messages the subject. A stream that takes the subject itself lacks those.
func renamesTo(config jetstream.StreamConfig, subject string) bool {
	return slices.ContainsFunc(feedsOf(config), func(from *jetstream.StreamSource) bool {
		return slices.ContainsFunc(from.SubjectTransforms, func(one jetstream.SubjectTransformConfig) bool {
			return one.Destination != "" && one.Destination != one.Source && overlaps(one.Destination, subject)
		})
	})
}

// overlaps reports whether a subject matches both patterns. A function in a destination, such as {{wildcard(1)}}, counts as one token.
func overlaps(a, b string) bool {
	isAny := func(token string) bool {
		return token == "*" || strings.HasPrefix(token, "{{") || strings.HasPrefix(token, "$")
	}
	first, second := strings.Split(a, "."), strings.Split(b, ".")
	for i := range min(len(first), len(second)) {
		switch {
		case first[i] == ">", second[i] == ">":
			return true
		case first[i] != second[i] && !isAny(first[i]) && !isAny(second[i]):
			return false
		}
	}
	return len(first) == len(second)
}

// refuseFed returns an error if a stream has the subject's messages from others. A new stream would stay empty.
func (c *connection) refuseFed(ctx context.Context, subject string) error {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout) // without the right to list streams there is no answer
	defer cancel()
	for about := range c.js.ListStreams(ctx).Info() {
		if !mayGet(about.Config, subject) {
			continue
		}
		has := renamesTo(about.Config, subject)
		if stream, err := c.js.Stream(ctx, about.Config.Name); err == nil && !has {
			_, err = stream.GetLastMsgForSubject(ctx, subject)
			has = err == nil
		}
		if has {
			return fmt.Errorf("stream %s gets this subject from a mirror or a source, so none is created: name it in Subscriber.Stream", about.Config.Name)
		}
	}
	return nil
}

func (c *connection) create(ctx context.Context, subject string) error {
	if _, err := c.streamOf(ctx, subject); !errors.Is(err, errNoStream) {
		return err
	}
	if err := c.refuseFed(ctx, subject); err != nil {
		return err
	}
	config := jetstream.StreamConfig{Name: streamName(subject), Subjects: []string{subject}, MaxAge: createdKeeps, Replicas: 1}
	if c.js.Conn().ConnectedClusterName() != "" {
		config.Replicas = topics.Replicas
	}
	_, err := c.js.CreateStream(ctx, config)
	for ; config.Replicas > 1 && (errors.Is(err, errNoPeers) || errors.Is(err, errNoCluster)); _, err = c.js.CreateStream(ctx, config) {
		config.Replicas--
	}
	if err != nil {
		return fmt.Errorf("create stream: %w", err)
	}
	topics.LogCreated(ctx, c.logger, subject)
	return nil
}

// streamName is the subject itself if a stream may have that name. Otherwise a digest keeps it apart from others.
func streamName(subject string) string {
	name := strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' || strings.ContainsRune(`.*>/\`, r) {
			return '_'
		}
		return r
	}, subject[:min(len(subject), 200)])
	if name == subject {
		return name
	}
	sum := sha256.Sum256([]byte(subject))
	return fmt.Sprintf("%s-%x", name, sum[:8])
}
