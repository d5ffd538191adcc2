package relay

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadHeaders_AgreesWithPackageJSON(t *testing.T) {
	t.Parallel()
	for _, printed := range []string{
		`{}`, `{"a": "1"}`, `{"a": "1", "b": "2"}`, `{"a": "", "": "b"}`, `{"a": "{\"b\": \"c\"}", "d": "e"}`, `{"a": "back\\slash"}`,
		`{"a": "ü, ", "b": ": "}`, `{"a": ", ", "b": "}"}`, `{"a": 1, "b": "2"}`, `{"a": null, "b": "2"}`, `{"a": "1", "b": 2}`,
		`{"a": "1", "b": ["2"]}`, `{"a":"1"}`, `{"a": "1"`, `{"a": "1`, `{"a`, `{"a": "1", }`, ``, `null`, `[]`,
	} {
		var expected map[string]string
		err := json.Unmarshal([]byte(printed), &expected)
		headers, failed := readHeaders(printed)
		require.Equal(t, err != nil, failed != nil, "%s: %v, not %v", printed, failed, err)
		if err == nil {
			require.Equal(t, len(expected), len(headers), printed)
			for name, value := range expected {
				require.Equal(t, value, headers[name], printed)
			}
		}
	}
}

func BenchmarkReadHeaders(b *testing.B) {
	for b.Loop() {
		_, _ = readHeaders(`{"correlation_id": "0123456789", "traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}`)
	}
}
