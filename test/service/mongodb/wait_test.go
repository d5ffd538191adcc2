package mongodb_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/store/mongodb"
)

// stopAtWait is a log that stops a service when it says that it waits.
type stopAtWait context.CancelFunc

func (stop stopAtWait) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("service waits")) {
		stop()
	}
	return len(line), nil
}

func TestRun_WaitsForMongoDBButNotWithAWrongPassword(t *testing.T) {
	t.Parallel()
	run := func(url string) error {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		config := oncebox.Config{NoRelay: true, NoSignals: true, Logger: slog.New(slog.NewTextHandler(stopAtWait(stop), nil))}
		return oncebox.New(oncebox.On(connect(t, url, mongodb.Config{})), config).Run(ctx)
	}
	gone := httptest.NewServer(nil)
	gone.Close()
	require.NoError(t, run("mongodb://"+gone.Listener.Addr().String()+"/shop"))
	require.NoError(t, run("mongodb://"+gone.Listener.Addr().String()+"/shop?serverSelectionTimeoutMS=100"))
	require.ErrorContains(t, run(strings.Replace(freshIn(t, "ONCEBOX_MONGODB_URL"), "://", "://shop:mistyped@", 1)), "Authentication")
}
