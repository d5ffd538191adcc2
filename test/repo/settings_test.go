package repo_test

import (
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
)

// settingSources has, for each struct of settings, the files that declare it and fill in its defaults.
var settingSources = map[string]string{
	"oncebox.Config":         "service.go wait.go monitor.go",
	"oncebox.Settings":       "handler.go",
	"console.Config":         "console/config.go",
	"consumer.AnswerConfig":  "consumer/answer.go",
	"consumer.Config":        "consumer/consumer.go internal/engine/core.go internal/engine/retry.go",
	"consumer.DeferConfig":   "consumer/deferring.go",
	"consumer.LeasedConfig":  "consumer/leased.go",
	"consumer.SweeperConfig": "consumer/sweeper.go",
	"health.Config":          "health/config.go",
	"outbox.Config":          "outbox/message.go",
	"outbox.RelayConfig":     "outbox/relay.go outbox/expiry.go",
	"saga.RunnerConfig":      "saga/runnerconfig.go",
}

// setting is a field, with the text of its struct's sources.
type setting struct {
	reflect.StructField
	code string
}

// settingsOf returns the fields by their paths, with those of embedded and nested configurations.
func settingsOf(t *testing.T, prefix string, of reflect.Type) map[string]setting {
	t.Helper()
	require.Contains(t, settingSources, of.String())
	var code []byte
	for file := range strings.FieldsSeq(settingSources[of.String()] + " internal/engine/defaults/defaults.go") {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		code = append(code, text...)
	}
	all := make(map[string]setting)
	for field := range of.Fields() {
		nested := field.Type
		if nested.Kind() == reflect.Pointer {
			nested = nested.Elem()
		}
		switch {
		case !field.IsExported():
		case field.Anonymous:
			maps.Copy(all, settingsOf(t, prefix, nested))
		case strings.HasSuffix(nested.Name(), "Config"):
			maps.Copy(all, settingsOf(t, prefix+field.Name+".", nested))
		default:
			all[prefix+field.Name] = setting{field, string(code)}
		}
	}
	return all
}

// listedDefaults returns the page's defaults by the paths of their fields. A heading names the struct of its rows.
func listedDefaults(t *testing.T) map[string]string {
	t.Helper()
	page, err := os.ReadFile("docs/settings.md")
	require.NoError(t, err)
	listed, within := make(map[string]string), ""
	for line := range strings.Lines(string(page)) {
		if heading, is := strings.CutPrefix(line, "## "); is {
			within = strings.TrimSpace(heading) + "."
		}
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, "|")
		for _, name := range found("`([\\w.]+)`", cells[1]) {
			require.NotContains(t, listed, within+name)
			listed[within+name] = strings.Trim(cells[2], " `")
		}
	}
	return listed
}

// filledIn returns the expression that replaces the field's zero value: in cmp.Or, beside the field's address, or by an assignment.
func (s setting) filledIn() string {
	all := slices.Concat(found(`(?:Or\(|&)[\w.]+\.`+s.Name+`, (?:max\()?([^,)}]+)`, s.code), found(`\t\tc\.`+s.Name+` = ([\w.]+)\n`, s.code))
	if kind := s.Type.Kind(); len(all) == 0 || kind == reflect.Pointer || kind == reflect.Interface {
		return ""
	}
	return all[0]
}

// value computes an expression of numbers, units and the sources' constants. Of anything else, it returns the last name.
func (s setting) value(expression string) string {
	units := map[string]time.Duration{
		"Millisecond": time.Millisecond, "Second": time.Second, "Minute": time.Minute, "Hour": time.Hour,
		"ms": time.Millisecond, "s": time.Second, "min": time.Minute, "h": time.Hour, "days": 24 * time.Hour, "MiB": 1 << 20,
	}
	plain := regexp.MustCompile(`[A-Za-z][\w.]*`).ReplaceAllStringFunc(expression, func(name string) string {
		name = name[strings.LastIndex(name, ".")+1:]
		if unit, is := units[name]; is {
			return fmt.Sprintf("(%d)", unit)
		}
		if declared := found(`(?m)^(?:const |\t)`+name+` += ((?:\d|time\.).*)`, s.code); declared != nil {
			return s.value(declared[0])
		}
		return strings.ToLower(name)
	})
	if result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, plain); err == nil && result.Value != nil {
		return result.Value.ExactString()
	}
	return plain
}

// comment returns the field's doc comment in one line.
func (s setting) comment() string {
	comments := found(`((?:\t//.*\n)+)(?:\t\w.*\n)*?\t(?:\w+, )*`+s.Name+`[ ,]`, s.code)
	return normalize(strings.ReplaceAll(strings.Join(comments, " "), "//", ""))
}

func TestSettings_PageListsEachFieldWithItsDefault(t *testing.T) {
	t.Parallel()
	settings := settingsOf(t, "Config.", reflect.TypeFor[oncebox.Config]())
	maps.Copy(settings, settingsOf(t, "Settings.", reflect.TypeFor[oncebox.Settings]()))
	listed := listedDefaults(t)
	for path := range listed {
		if _, exists := settings[path]; !exists {
			t.Errorf("docs/settings.md lists %s, which is not there", path)
		}
	}
	for path, field := range settings {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			said := listed[path]
			require.NotEmpty(t, said, "it is not on the page")
			switch filled := field.filledIn(); {
			case field.Type.Kind() == reflect.Bool:
				require.Equal(t, "off", said)
			case filled != "":
				require.Equal(t, field.value(filled), field.value(strings.NewReplacer(",", "", " ", "*").Replace(said)), "the code has %s", filled)
			case said == "unset":
				require.NotRegexp(t, `[Dd]efaults? to [1-9]`, field.comment())
			default: // the zero value has a meaning, which only the comment states
				require.Regexp(t, `(?i)\b`+regexp.QuoteMeta(said)+`\b`, field.comment())
			}
		})
	}
}
