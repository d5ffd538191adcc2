package tags_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/msgtype/tags"
)

func TestRead_TakesAnEventsOwnTimeOnlyIfItIsSure(t *testing.T) {
	t.Parallel()
	for _, refused := range []any{
		struct {
			Timestamp int64 `once:"key"`
		}{},
		struct {
			Measured *time.Time `once:"key"`
		}{},
	} {
		_, err := tags.Read(reflect.TypeOf(refused))
		require.ErrorContains(t, err, `once:"key=sure"`)
	}
	type reading struct {
		Sensor    string    `once:"key"`
		Timestamp time.Time `once:"key=sure"`
	}
	tagged, err := tags.Read(reflect.TypeFor[reading]())
	require.NoError(t, err)
	key, err := tags.Join(tagged.Key, reflect.ValueOf(reading{"s", time.Date(2026, 5, 1, 14, 0, 0, 5, time.FixedZone("", 7200))}), false)
	require.NoError(t, err)
	require.Equal(t, "1:s,30:2026-05-01T12:00:00.000000005Z", key)
	_, err = tags.Join(tagged.Key, reflect.ValueOf(reading{Sensor: "s"}), false)
	require.ErrorContains(t, err, "is missing")
}
