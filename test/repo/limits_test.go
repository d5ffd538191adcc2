package repo_test

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// limits names the constants behind the numbers of each row of docs/limits.md, in their order.
var limits = map[string]string{
	"key":                             "dedup.MaxLongIDBytes dedup.MaxIDBytes",
	"scope":                           "dedup.MaxScopeBytes",
	"user's name as a scope":          "dedup.MaxLongIDBytes dedup.MaxScopeBytes",
	"name of a consumer":              "dedup.MaxScopeBytes",
	"namespace":                       "store/postgres.maxNamespaceBytes",
	"nesting of a payload":            "internal/text/jsontree.MaxDepth",
	"nesting within a compared field": "dedup.maxJSONDepth",
	"number in a compared field":      "dedup.maxDigits",
	"message":                         "store.DefaultMaxMessageBytes store/postgres.maxMessageBytes",
	"headers of a message":            "store.MaxHeaderBytes",
	"topic":                           "store.MaxMessageTextBytes",
	"inherited trace context":         "internal/headers/carry.longest",
	"redriven letter":                 "store.DefaultMaxMessageBytes",
	"error text of a letter or saga":  "store.MaxReasonBytes internal/stored/parked.mostSealed",
	"deferred messages of a consumer": "consumer.defaultDeferLimit",
	"contract of a consumer":          "store.MaxContractBytes",
	"stored answer":                   "consumer.defaultAnswerBytes",
	"saga data":                       "store.MaxSagaDataBytes store.LargestSagaDataBytes",
	"request to a provider":           "dedup/provider.defaultMaxRequestBytes",
	"step and operation of a call":    "dedup/provider.maxStepBytes dedup/provider.maxOperationBytes",
	"keyset":                          "consumer/sealed.maxTextBytes",
	"`Idempotency-Key`":               "dedup.MaxIDBytes",
	"body of a request":               "consumer/httpguard.defaultMaxBodyBytes",
	"JSON that is compared by value":  "dedup.MaxJSONBytes dedup.maxJSONDepth dedup.maxDigits",
	"fields of a form":                "consumer/httpguard.mostFields",
	"body of a webhook":               "consumer/webhook.DefaultMaxBodyBytes",
	"events in a request":             "consumer/webhook.bytesPerEvent consumer/webhook.labelBytesPerEvent",
	"challenge":                       "consumer/webhook.MaxChallengeBytes",
	"operator's name and reason":      "store.MaxMessageTextBytes",
	"form of the console":             "console.maxFormBytes",
	"text that the console reveals":   "console.maxShownBytes",
	"report or statement":             "internal/repair/compare.MaxRows cmd/internal/statement.MaxRowBytes",
	"`oncebox.yaml`":                  "cmd/internal/design/answers.largest",

	"envelopes around a typed message":                  "internal/payload.mostEnvelopes",
	"what the events of a WhatsApp change repeat of it": "consumer/webhook.repeatedPerEvent consumer/webhook.repeatedTimes",
}

var amount = regexp.MustCompile(`\b(\d+(?:,\d{3})*)( [KM]iB)?`)

func TestManual_StatesTheLimitsThatTheCodeHas(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("docs/limits.md")
	require.NoError(t, err)
	rows := 0
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, "|")
		if len(cells) != 6 || !amount.MatchString(cells[2]) {
			continue
		}
		rows++
		input, _, _ := strings.Cut(strings.TrimSpace(cells[1]), ",")
		var stated, held []int64
		for _, one := range amount.FindAllStringSubmatch(cells[2]+cells[4], -1) {
			number, err := strconv.ParseInt(strings.ReplaceAll(one[1], ",", ""), 10, 64)
			require.NoError(t, err)
			stated = append(stated, number<<map[string]int{" KiB": 10, " MiB": 20}[one[2]])
		}
		for name := range strings.FieldsSeq(limits[input]) {
			held = append(held, constantOf(t, name))
		}
		require.Equal(t, held, stated, input)
	}
	require.Len(t, limits, rows, "each limit has a row")
}

// constantOf returns a constant such as "store/postgres.day". It must be of literals, or be another package's.
func constantOf(t *testing.T, name string) int64 {
	t.Helper()
	dir, ident, _ := strings.Cut(name, ".")
	files, err := filepath.Glob(dir + "/*.go")
	require.NoError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		found := regexp.MustCompile(`(?m)^(?:const |\t)` + ident + ` += (.*)`).FindSubmatch(text)
		if found == nil || isTest(file) {
			continue
		}
		expression, err := parser.ParseExpr(string(found[1]))
		require.NoError(t, err)
		if _, is := expression.(*ast.SelectorExpr); is {
			return constantOf(t, types.ExprString(expression))
		}
		value, err := types.Eval(token.NewFileSet(), nil, token.NoPos, types.ExprString(expression))
		require.NoError(t, err)
		number, _ := constant.Int64Val(value.Value)
		return number
	}
	require.FailNow(t, "no constant "+name)
	return 0
}
