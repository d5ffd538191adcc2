package answers_test

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

func utf16Of(order binary.AppendByteOrder, text string) (saved []byte) {
	for _, letter := range utf16.Encode([]rune(text)) {
		saved = order.AppendUint16(saved, letter)
	}
	return saved
}

func TestRead_TakesAFileHoweverAnEditorHasSavedIt(t *testing.T) {
	t.Parallel()
	plain := string(example(t, "shop.yaml"))
	want, err := answers.Read("oncebox.yaml", []byte(plain))
	require.NoError(t, err)
	for how, saved := range map[string][]byte{
		"with a byte order mark":    []byte("\ufeff" + plain),
		"as UTF-16, little endian":  utf16Of(binary.LittleEndian, "\ufeff"+plain),
		"as UTF-16, big endian":     utf16Of(binary.BigEndian, "\ufeff"+plain),
		"as UTF-16 without a mark":  utf16Of(binary.LittleEndian, plain),
		"with Windows' line ends":   []byte(strings.ReplaceAll(plain, "\n", "\r\n")),
		"with an old Mac's":         []byte(strings.ReplaceAll(plain, "\n", "\r")),
		"with spaces of a web page": []byte(strings.ReplaceAll(plain, "\n    ", "\n\u00a0\u00a0 \u00a0")),
		"with one after the colon":  []byte(strings.ReplaceAll(plain, "money: ", "money:\u00a0")),
		"with a tab in empty lines": []byte(strings.ReplaceAll(plain, "\n\n", "\n\t\n")),
	} {
		got, err := answers.Read("oncebox.yaml", saved)
		require.NoError(t, err, how)
		require.Equal(t, want, got, how)
	}
}

func TestRead_NamesWhyAFileIsUnreadable(t *testing.T) {
	t.Parallel()
	for content, says := range map[string]string{
		"system: Shop\nactions:\n  caf\xe9:\n":                    "line 3, column 6: this letter is not in UTF-8: save the file with that encoding",
		"system: Shop\x00\n":                                      "line 1, column 13: there is a control character: is this a text file?",
		"# " + strings.Repeat("x", 1<<20):                         "line 1, column 1: the file is too large, and 1024 KB are read at most: describe each part of the system by itself",
		"system: `Shop`\n":                                        "line 1, column 9: a text can't begin with this sign: put quotes around the whole text: \"…\"",
		"system: Shop\nactions:\n  billing:\n  money:no\n":        "line 4, column 3: a space is missing after the colon",
		"actions:\n  billing\n    money: no\n":                    "line 2, column 3: a colon is missing after this",
		"actions:\n  billing:\n    does: 'it's'\n":                "line 3, column 11: the text goes on after its closing quote: put the other kind of quotes around it",
		"actions:\n  billing:\n    does: x\n   money: y\n":        "line 4, column 4: this line is indented differently from the lines that it belongs with",
		"actions:\n  billing:\n    repeated-by: [a\n":             "line 3, column 18: a list is not closed: `]` is missing",
		"actions:\n  billing:\n    does: \"pays\n    kind: job\n": "line 3, column 11: a quotation mark is missing at the end of this text",
		"system: -x\n  runs: one server\n":                        "line 2, column 3: this line is indented under a line that already has a value",
		"actions:\n  billing:\n    does: pays #61 twice\n":        "line 3, column 11: `#61 twice` is a comment here, and no part of the text: put quotes around the whole text: \"…\"",
		"actions:\n  billing:\n    does: !important\n":            "line 3, column 11: a text can't begin with this sign: put quotes around the whole text: \"…\"",
		"---\nsystem: Shop\n---\nruns: one server\n":              "line 3, column 1: this line ends the file for YAML: leave it out",
		"actions:\n  billing:\n    money: [a]\n    data: b\n":     "line 3, column 12: expected a single text",
		"```yaml\nsystem: Shop\n```\n":                            "line 1, column 1: this line is Markdown's, not YAML's: leave it out",
		"system: Shop\nactions:\n  billing:\n\t\tdoes: pays\n":    "line 4, column 1: a tab: YAML wants spaces here",
	} {
		_, err := answers.Read("oncebox.yaml", []byte(content))
		require.Error(t, err, content[:min(len(content), 60)])
		assert.Equal(t, "oncebox.yaml, "+says, strings.Split(err.Error(), "\n")[0])
	}
}

func TestRead_RefusesAliasesThatExplode(t *testing.T) {
	t.Parallel()
	var bomb bytes.Buffer
	bomb.WriteString("once:\n  a: &many [")
	bomb.WriteString(strings.Repeat("x,", 1000))
	bomb.WriteString("]\n")
	for i := range 10_000 {
		bomb.WriteString("  t" + strings.Repeat("i", i%7) + string(rune('a'+i%26)) + time.Duration(i).String() + ": *many\n")
	}
	_, err := answers.Read("oncebox.yaml", bomb.Bytes())
	require.ErrorContains(t, err, "the file has more than 500000 entries, with those that aliases repeat")

	_, err = answers.Read("oncebox.yaml", []byte("actions: &again\n  billing: *again\n"))
	require.Error(t, err, "an alias of itself")
	_, err = answers.Read("oncebox.yaml", []byte("system: "+strings.Repeat("[", 500_000)))
	require.Error(t, err)
}

func TestRead_TakesWordsAsPeopleWriteThem(t *testing.T) {
	t.Parallel()
	for written, want := range map[string]design.Sender{
		"Double click": design.DoubleClick, "double_click": design.DoubleClick, "DoubleClick": design.DoubleClick,
		"ClientRetry": design.ClientRetry, "“client–retry”": design.ClientRetry, "CRON OVERLAP.": design.CronOverlap,
		"[load balancer]": design.LoadBalancer, "- webhook resend": design.WebhookResend, "{redelivery: Kafka does}": design.Redelivery,
	} {
		facts, err := answers.Read("oncebox.yaml", []byte("actions:\n  billing:\n    repeated-by:\n      "+written+"\n"))
		require.NoError(t, err, written)
		require.Equal(t, want, facts.Actions[0].Again[0].Is, written)
	}
	for written, want := range map[string]time.Duration{
		"7d": 7 * 24 * time.Hour, "36h": 36 * time.Hour, "30 days": 30 * 24 * time.Hour, "30\u00a0days": 30 * 24 * time.Hour,
		"1 week": 7 * 24 * time.Hour, "5 h 30 min": 5*time.Hour + 30*time.Minute, "1h30m": 90 * time.Minute,
		"500ms": 500 * time.Millisecond, "2 Minutes": 2 * time.Minute, "'90 sec'": 90 * time.Second, "{15m: why not}": 15 * time.Minute,
	} {
		facts, err := answers.Read("oncebox.yaml", []byte("actions:\n  billing:\n    retention: "+written+"\n"))
		require.NoError(t, err, written)
		require.Equal(t, want, facts.Actions[0].Retention.Is, written)
	}
}
