package payload

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/text/jsontree"
)

// formatWithoutShortcuts is how release e0af4f26 has recognised an envelope.
func formatWithoutShortcuts(document []byte) *format {
	if !slices.ContainsFunc(formats, func(f *format) bool { return bytes.Contains(document, []byte(f.mark)) }) {
		return nil
	}
	root, _ := jsontree.Parse(Trim(document))
	members := root.ByName()
	for _, f := range formats {
		if members[f.mark].Exists() && f.fits(members) {
			return f
		}
	}
	return nil
}

func FuzzEnvelopeOf(f *testing.F) {
	for _, seed := range []string{
		`{"schema":{},"payload":1}`, `{"schema":"v1","payload":1}`, `{"schema":"v1","schema":null,"payload":1}`, `{"schema_version":1,"payload":1}`,
		`{"\u0073chema":null,"payload":"schema_version"}`, `{"\u0073chema":null,"payload":1}`, `{"specversion":"1.0","type":"t","schema":"v1"}`,
		`{"messageType":["a"],"message":{}}`, `{"TopicArn":"a","Type":"Notification","Message":""}`, `{"detail-type":"","detail":{}}`, `{"a":{"schema":1}}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, document []byte) {
		var got *format
		if e := envelopeOf(document); e != nil {
			got = e.format
		}
		require.Same(t, formatWithoutShortcuts(document), got)
	})
}
