package horizon_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/horizon"
)

func TestOfKafka_AddsTheSegmentAndKnowsWhatHasNoLimit(t *testing.T) {
	t.Parallel()
	for fact, c := range map[string]struct {
		policy, retention, segment string
		want                       time.Duration
	}{
		"both count":              {"delete", "2000", "1000", 3 * time.Second},
		"a server has no segment": {"", "2000", "", 2 * time.Second},
		"compacted and deleted":   {"compact,delete", "2000", "1000", 3 * time.Second},
		"only compacted":          {"compact", "2000", "1000", horizon.Forever},
		"no limit":                {"delete", "-1", "1000", horizon.Forever},
		"the largest number":      {"delete", "9223372036854775807", "1000", horizon.Forever},
	} {
		got, err := horizon.OfKafka(map[string]string{"cleanup.policy": c.policy, "retention.ms": c.retention, "segment.ms": c.segment})
		require.NoError(t, err, fact)
		require.Equal(t, c.want, got, fact)
	}
	_, err := horizon.OfKafka(nil)
	require.ErrorContains(t, err, "retention.ms")
}
