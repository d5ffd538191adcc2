//go:build !nokafka

package e2e_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/kafka"
)

func TestKafkaRights_ARunningWorkerResumesAfterAGrant(t *testing.T) {
	t.Parallel()
	k, log := guardKafka(t), new(journal)
	g := groupOf(t, k.kafkaTopic)
	worker, err := kafka.NewSubscriber(kafka.Config{
		Brokers: []string{k.address}, Group: "billing", Options: []kgo.Opt{k.login("worker", toRead, -1)}, Logger: watermill.NewSlogLogger(log.logger()),
	})
	require.NoError(t, err)
	defer worker.Close()
	messages, err := worker.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	reads := func(payload string) {
		g.produce(&kgo.Record{Value: []byte(payload)})
		for got := ""; got != payload; { // an earlier one may be redelivered
			msg := next(t, messages)
			got = string(msg.Payload)
			msg.Ack()
		}
	}
	reads("first")
	for _, one := range toRead {
		acl := one.acl().ResourcePatternType(kadm.ACLPatternLiteral).Operations(one.operation).Allow("User:worker-1").AllowHosts("*")
		_, err = k.admin.DeleteACLs(t.Context(), acl)
		require.NoError(t, err)
		require.Eventually(t, func() bool { return strings.Contains(log.String(), "lacks READ on "+one.on) }, patience, 20*time.Millisecond, "%v", log)
		_, err = k.admin.CreateACLs(t.Context(), acl)
		require.NoError(t, err)
		reads(one.on)
	}
}
