package consumertest_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
)

// TestMain sees to it that there is a server: without one the tests on Postgres would be skipped. Programs that
// tests start have what these give them.
func TestMain(m *testing.M) {
	if _, named := os.LookupEnv(consumertest.DSNVariable); named {
		os.Exit(m.Run())
	}
	server, err := embedpg.Start(context.Background(), embedpg.Config{})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Setenv(consumertest.DSNVariable, server.DSN)
	code := m.Run()
	server.Stop()
	os.Exit(code)
}
