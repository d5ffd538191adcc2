package health_test

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/store/memory"
)

// wrapped hides all optional roles. The others pass one on.
type (
	wrapped         struct{ health.Store }
	wrappedProbing  struct{ wrapped }
	wrappedAdvising struct{ wrapped }
)

func (wrappedProbing) Probe(context.Context) error { return nil }
func (wrappedAdvising) AllInUse() int              { return 0 }
func (wrappedAdvising) Command(...string) string   { return "" }

func TestNew_WarnsIfAWrapperHidesThatTheStoreIsBusy(t *testing.T) {
	t.Parallel()
	logOf := func(st health.Store) string {
		var log strings.Builder
		config := always
		config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		status, _ := probe(t, open(t, st, config).Ready)
		require.Equal(t, http.StatusOK, status)
		return log.String()
	}
	hidden := wrapped{memory.New()}
	for _, st := range []health.Store{memory.New(), wrappedProbing{hidden}, wrappedAdvising{hidden}} {
		require.Empty(t, logOf(st), "%T", st)
	}
	log := logOf(hidden)
	require.Equal(t, 1, strings.Count(log, "\n"), log)
	require.Regexp(t, `level=WARN .*missing="store.Probing or store.Advising" .*is not ready.*a wrapper must pass`, log)
}
