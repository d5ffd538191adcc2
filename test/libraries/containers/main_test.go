package containers_test

import (
	"context"
	"log"
	"os"
	"testing"

	"github.com/testcontainers/testcontainers-go"
	container "github.com/testcontainers/testcontainers-go/modules/postgres"

	"github.com/oncebox/oncebox/consumer/consumertest"
)

func TestMain(m *testing.M) {
	ctx := context.Background()
	server, err := container.Run(ctx, "postgres:17", container.BasicWaitStrategies())
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = testcontainers.TerminateContainer(server) }()
	if err := os.Setenv(consumertest.DSNVariable, server.MustConnectionString(ctx, "sslmode=disable")); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
