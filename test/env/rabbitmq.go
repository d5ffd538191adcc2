//go:build !norabbitmq

package main

import (
	"context"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/test/env/rabbitd"
)

// Environment variables with the addresses of RabbitMQ, and of its management API with user and password.
const (
	rabbitVariable     = "ONCEBOX_AMQP_URL"
	managementVariable = "ONCEBOX_AMQP_MANAGEMENT_URL"
)

func init() { starters["rabbitmq"] = (*servers).rabbitmq }

func (s *servers) rabbitmq(ctx context.Context) error {
	known, err := named(ctx, "RabbitMQ", rabbitVariable, func(_ context.Context, address string) error {
		conn, err := amqp.Dial(address)
		if err == nil {
			err = conn.Close()
		}
		return err
	})
	if known {
		return err
	}
	start := func(ctx context.Context, dir string) (started, error) {
		server, err := rabbitd.Start(ctx, rabbitd.Config{Dir: dir})
		if err != nil {
			return started{}, err
		}
		return started{server.Kill, []string{rabbitVariable + "=" + server.URL(), managementVariable + "=" + server.ManagementURL()}}, nil
	}
	return s.start(ctx, "RabbitMQ", rabbitVariable, "Install it (Debian: apt-get install rabbitmq-server)",
		source{"its package", start}, source{"Docker", rabbitContainer})
}

func rabbitContainer(ctx context.Context, dir string) (started, error) {
	node, err := daemon.FreePort(ctx)
	if err != nil {
		return started{}, err
	}
	management, err := daemon.FreePort(ctx)
	if err != nil {
		return started{}, err
	}
	url, managementURL := fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d/", node), fmt.Sprintf("http://guest:guest@127.0.0.1:%d", management)
	remove, err := container{
		image: "rabbitmq:4-management", options: []string{publish(node, 5672), publish(management, 15672)},
		ready: func(ctx context.Context) error { return rabbitd.Answers(ctx, url, managementURL) },
	}.run(ctx, dir)
	return started{remove, []string{rabbitVariable + "=" + url, managementVariable + "=" + managementURL}}, err
}
