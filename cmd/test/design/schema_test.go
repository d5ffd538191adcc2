package design_test

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

// schema is the published one, as an editor has it.
func schema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	published, err := jsonschema.UnmarshalJSON(bytes.NewReader(answers.Schema()))
	require.NoError(t, err)
	compiler := jsonschema.NewCompiler()
	require.NoError(t, compiler.AddResource(answers.Address, published))
	compiled, err := compiler.Compile(answers.Address)
	require.NoError(t, err)
	return compiled
}

// underlined is what an editor finds wrong in a file.
func underlined(schema *jsonschema.Schema, content string) error {
	var file any
	if err := yaml.Unmarshal([]byte(content), &file); err != nil {
		return err
	}
	return schema.Validate(file)
}

func TestSchema_AcceptsWhatTheCommandReads(t *testing.T) {
	t.Parallel()
	schema := schema(t)
	for _, name := range []string{"shop", "java"} {
		content, err := os.ReadFile("../../internal/design/answers/testdata/" + name + ".yaml")
		require.NoError(t, err)
		require.NoError(t, underlined(schema, string(content)), name)
	}
	for _, content := range append(everywhere(t, good),
		"", "system:\n", "system: 61\n", "actions:\n", "actions:\n  billing:\n",
		"second-try: Refuse\n", "runs: {one server: it is enough}\n",
		"once: {invoice: order_id}\n", "once: {invoice: [order_id, kind]}\n",
	) {
		_, err := answers.Read("oncebox.yaml", []byte(content))
		require.NoError(t, err, content)
		require.NoError(t, underlined(schema, content), content)
	}
}

func TestSchema_UnderlinesWhatTheCommandRefuses(t *testing.T) {
	t.Parallel()
	schema := schema(t)
	for _, content := range append(everywhere(t, bad),
		"system: [Shop]\n", "sistem: Shop\n", "- system\n", "Shop\n", "system: Shop\nsystem: Shop\n",
		"stack: Java\n", "stack: {queue: Kafka}\n", "second-try: perhaps\n", "runs: in a cellar with a dog\n",
		"actions: [billing]\n", "actions: {billing: charges}\n", "once: order_id\n", "once: {invoice: [[order_id]]}\n",
	) {
		_, err := answers.Read("oncebox.yaml", []byte(content))
		require.Error(t, err, content)
		require.Error(t, underlined(schema, content), content)
	}
}

// good and bad are what people may write of an action.
var good = map[string][]string{
	"does":         {"charges cards", "42", "\"a: b\"", "|\n      two\n      lines"},
	"kind":         {"webhook", "Job"},
	"money":        {"the customer pays twice", "''"},
	"damage":       {"money", "{data: stock differs}", "'money: the customer pays twice'", "nothing"},
	"repeated-by":  {"double-click", "Double click", "[ClientRetry, redelivery]", "cron-overlap, load balancer", "{redelivery: Kafka does}", "[{redelivery: Kafka does}, client-retry]"},
	"repeated-for": {"3 days", "{3d: the broker keeps them for so long}"},
	"key":          {"the order's id", "{of: an id, by: client, example: 61, bits: 122}", "{bits: 122 bits}", "{by: Derived}"},
	"scope":        {"user", "{everyone: ids are ours}", "customers choose these keys", "клиенты", "{why: ids}", "“user”"},
	"compare":      {"cents", "cents, item", "[cents, item]", "{cents: another price, item: }", "nothing", "[cents, {item: another thing}]"},
	"ignore":       {"[sent_at]", "{sent_at: differs with each try}"},
	"protected-by": {"transaction", "the bank refuses a second transfer"},
	"recovery":     {"roll back", "Rollback", "repeat within 23h", "{repeat within 23 hours: Stripe remembers}", "decide", "repeat", "{why: Stripe remembers keys}"},
	"lease":        {"30s", "1m30s", "{30s: a call takes 20}", "{why: twice a call's time}"},
	"retention":    {"7d", "30 days", "2 Weeks", "5 h 30 min"},
	"answers":      {"full", "{code: they hold names}", "an order number, nothing personal"},
	"calls":        {"stripe", "[stripe, bank-transfer]"},
}

var bad = map[string][]string{
	"mony":         {"the customer pays twice"},
	"does":         {"[charges, cards]", "{charges: cards}"},
	"kind":         {"magic", "[job, saga]"},
	"damage":       {"feelings", "{money: a, data: b}", "[money]"},
	"repeated-by":  {"browsers", "[double-click, nobody]", "[[redelivery]]", "{nobody: at all}", "{redelivery: {a: b}}"},
	"repeated-for": {"3", "soon"},
	"key":          {"[a, b]", "{off: an id}", "{by: nobody}", "{bits: 0}", "{bits: many}"},
	"scope":        {"planet", "{planet: why not}", "[user]", "{user: a, tenant: b}"},
	"compare":      {"[[cents]]", "{cents: [a]}"},
	"protected-by": {"hope"},
	"recovery":     {"retry", "just retry", "repeat within 23", "repeat until tomorrow's"},
	"lease":        {"30", "0s", "-5s", "5 parsecs", "1.5h", "10000000000s"},
	"retention":    {"7 dyas", "3 months", "forever", "at least 7 days", "as long as Stripe"},
	"answers":      {"some"},
}

// everywhere puts each text into a file of its own.
func everywhere(t *testing.T, texts map[string][]string) (files []string) {
	t.Helper()
	for field, all := range texts {
		for _, text := range all {
			files = append(files, strings.Join([]string{"actions:", "  billing:", "    " + field + ": " + text, ""}, "\n"))
		}
	}
	return files
}
