// Package private starts a broker that belongs to one test, which may kill it.
package private

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/test/env/kafkad"
	"github.com/oncebox/oncebox/test/env/natsd"
	"github.com/oncebox/oncebox/test/env/rabbitd"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// Start starts Kafka, RabbitMQ, Redis or NATS until the test ends. restart kills the server, and starts it again with its data.
func Start(t *testing.T, name string) (at brokers.Addresses, restart func()) {
	t.Helper()
	ctx, dir := context.WithoutCancel(t.Context()), t.TempDir()
	switch name {
	case brokers.Kafka:
		server, err := kafkad.Start(ctx, kafkad.Config{Dir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Kill() })
		return brokers.Addresses{Kafka: server.Address()}, func() {
			server.Kill()
			again, err := kafkad.Start(ctx, kafkad.Config{Dir: dir, Port: server.Port()})
			require.NoError(t, err)
			server = again
		}
	case brokers.RabbitMQ:
		server, err := rabbitd.Start(ctx, rabbitd.Config{Dir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Kill() })
		return brokers.Addresses{RabbitMQ: server.URL(), RabbitMQManagement: server.ManagementURL()}, func() {
			port, management := server.Ports()
			require.NoError(t, server.SaveDeclarations(ctx))
			server.Kill()
			again, err := rabbitd.Start(ctx, rabbitd.Config{Dir: dir, Port: port, ManagementPort: management})
			require.NoError(t, err)
			server = again
		}
	case brokers.Redis:
		server, err := redisd.Start(ctx, redisd.Config{Dir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Kill() })
		return brokers.Addresses{Redis: server.URL()}, func() {
			server.Kill()
			again, err := redisd.Start(ctx, redisd.Config{Dir: dir, Port: server.Port()})
			require.NoError(t, err)
			server = again
		}
	case brokers.NATS:
		server, err := natsd.Start(natsd.Config{StoreDir: dir})
		require.NoError(t, err)
		t.Cleanup(func() { server.Stop() })
		return brokers.Addresses{NATS: server.URL()}, func() {
			port := server.Port()
			server.Stop()
			again, err := natsd.Start(natsd.Config{StoreDir: dir, Port: port})
			require.NoError(t, err)
			server = again
		}
	}
	require.FailNow(t, "there is no private server", name)
	return at, nil
}
