package e2e_test

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/ownnats"
)

// grant is a user that may publish to these subjects only.
func grant(name string, subjects ...string) *server.User {
	return &server.User{Username: name, Password: name, Permissions: &server.Permissions{
		Publish: &server.SubjectPermission{Allow: subjects}, Subscribe: &server.SubjectPermission{Allow: []string{"_INBOX.>"}},
	}}
}

func TestJetStream_ForbiddenSubjectsHoldUpNothingElseAndAreNamed(t *testing.T) {
	t.Parallel()
	running := ownnats.JetStream(t, func(o *server.Options) {
		o.Users = []*server.User{
			grant("owner", ">"),
			grant("relay", "OPEN.>", "QUEUE.>", "UNREAD.>", "$JS.API.STREAM.NAMES", "$JS.API.STREAM.INFO.*", // as the docs say
				"$JS.API.CONSUMER.CREATE.OPEN.>", "$JS.API.CONSUMER.INFO.OPEN.>", "$JS.API.CONSUMER.MSG.NEXT.OPEN.>", "$JS.API.STREAM.MSG.GET.QUEUE"),
			grant("blind", "OPEN.>"),
		}
	})
	b := setupJetStreamSink(t, running.ClientURL(), natsgo.UserInfo("owner", "owner"))
	for _, name := range []string{"OPEN", "SHUT", "UNREAD"} {
		b.stream(name, func(c *jetstream.StreamConfig) { c.Duplicates = brief })
	}
	b.stream("QUEUE", func(c *jetstream.StreamConfig) {
		c.Duplicates, c.Retention, c.AllowDirect = brief, jetstream.WorkQueuePolicy, true
	})
	takeOver := func(user string) []error {
		b.connect(running.ClientURL(), natsgo.UserInfo(user, user))
		require.NoError(t, b.to.Resume(t.Context(), outbox.Takeover{Origin: "o", SavedAgo: time.Hour}))
		return b.publish(out("SHUT.a", "", 1), out("OPEN.a", "", 2), out("UNREAD.a", "", 3), out("QUEUE.a", "", 4))
	}
	results := takeOver("relay")
	require.Equal(t, "the topic's", fault(results[0]), "%v", results[0])
	require.ErrorContains(t, results[0], `"$JS.API.CONSUMER.CREATE.SHUT.`)
	require.NoError(t, results[1])
	require.Equal(t, "the topic's", fault(results[2]), "%v", results[2])
	require.ErrorIs(t, results[2], outbox.ErrOutage, "a former owner may have published it")
	require.NoError(t, results[3])

	for _, err := range takeOver("blind") {
		require.Equal(t, "the broker's", fault(err), "%v", err)
		require.ErrorContains(t, err, `"$JS.API.STREAM.NAMES"`)
	}

	b.connect(running.ClientURL(), natsgo.UserInfo("relay", "relay"))
	results = b.publish(out("SHUT.a", "", 4), out("OPEN.a", "", 5), out("UNREAD.a", "", 6))
	require.Equal(t, "the topic's", fault(results[0]), "%v", results[0])
	require.ErrorContains(t, results[0], `"SHUT.a"`)
	require.NoError(t, results[1])
	require.NoError(t, results[2])
}

// A right is taken away while a message has no answer yet: here it never gets one.
func TestJetStream_WhatWasSentBeforeItsSubjectWasForbiddenMayBePublished(t *testing.T) {
	t.Parallel()
	options := &server.Options{}
	running := ownnats.JetStream(t, func(o *server.Options) {
		o.Users = []*server.User{grant("relay", ">")}
		options = o
	})
	b := setupJetStreamSink(t, running.ClientURL(), natsgo.UserInfo("relay", "relay"))
	silent := b.stream("SILENT", nil)
	publish := func(bucket int) error {
		return b.to.Publish(t.Context(), outbox.Page{Bucket: bucket, Messages: []store.Outgoing{out("SILENT.a", "", int64(bucket))}})[0]
	}
	require.NoError(t, publish(0))
	b.silence(silent, true)
	before := make(chan error, 1)
	go func() { before <- publish(1) }()
	require.Eventually(t, func() bool {
		info, err := silent.Info(t.Context())
		return err == nil && info.State.Msgs == 2
	}, patience, time.Millisecond)
	changed := options.Clone()
	changed.Users = []*server.User{grant("relay", "$JS.API.>")}
	require.NoError(t, running.ReloadOptions(changed))

	require.ErrorIs(t, publish(2), natsgo.ErrPermissionViolation)
	err := <-before
	require.NotErrorIs(t, err, natsgo.ErrPermissionViolation)
	require.ErrorIs(t, err, outbox.ErrOutage)
}
