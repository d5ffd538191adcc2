package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/testing/openshop"
)

func eachCommand(command *cobra.Command, visit func(*cobra.Command)) {
	visit(command)
	for _, below := range command.Commands() {
		eachCommand(below, visit)
	}
}

func TestHelp_BeginsWithTheEverydayCommandsWhichHaveExamples(t *testing.T) {
	t.Parallel()
	_, out, _ := execute(t, "", "--help")
	paragraphs := strings.Split(out, "\n\n")
	require.True(t, strings.HasPrefix(paragraphs[1], "Every day:\n"), out)
	var names []string
	for _, line := range strings.Split(paragraphs[1], "\n")[1:] {
		name := strings.Fields(line)[0]
		_, help, _ := execute(t, "", name, "--help")
		require.Regexp(t, "Examples:\n.*oncebox "+name, help)
		names = append(names, name)
	}
	require.Equal(t, strings.Fields("console consumers dead deferred doctor jobs story stuck top"), names)
	eachCommand(rootCommand(), func(command *cobra.Command) {
		for line := range strings.Lines(command.Example) {
			line, _, _ = strings.Cut(line, " #")
			for _, words := range commandsIn(line) {
				mustBeThere(t, command.CommandPath(), words, true)
			}
		}
		require.NotRegexp(t, `[Rr]elease [0-9a-f]{7,8}\b`, command.Short+command.Long+command.Flags().FlagUsages(), "%s names a commit", command.CommandPath())
	})
}

func TestDurations_TakeDays(t *testing.T) {
	t.Parallel()
	durations := 0
	eachCommand(rootCommand(), func(command *cobra.Command) {
		command.Flags().VisitAll(func(flag *pflag.Flag) {
			if flag.Value.Type() == "duration" {
				durations++
				require.NoError(t, flag.Value.Set("1d12h"), flag.Name)
				require.Equal(t, "36h0m0s", flag.Value.String(), flag.Name)
			}
		})
	})
	require.Greater(t, durations, 10)
	for text, want := range map[string]time.Duration{"30d": 720 * time.Hour, "0.5d": 12 * time.Hour, "2d0h": 48 * time.Hour, "90s": 90 * time.Second, "0": 0} {
		got, err := cli.ParseDuration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"d", "30", "1d1d", "1d5", "-1d", "1w", "999999d", strings.Repeat("9", 400) + "d"} {
		status, _, errOut := execute(t, "", "sweep", "--letters", text)
		require.Equal(t, cli.StatusWrongUse, status, text)
		require.Contains(t, errOut, "as in 90s, 12h or 30d", text)
	}
}

// awaitSaying runs a command until its output matches, since the shop goes on.
func (b *bed) awaitSaying(in, want string, args ...string) (out string) {
	b.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !regexp.MustCompile(want).MatchString(out); time.Sleep(20 * time.Millisecond) {
		require.True(b.t, time.Now().Before(end), "want %q in %s", want, out)
		out, _ = b.given(in, 0, args...)
	}
	return out
}

func TestEveryday_CommandsKnowTheService(t *testing.T) {
	b := setup(t)
	shop, err := openshop.Open(t.Context(), b.db.PoolFor("shop", openshop.Widen), b.db.Schema)
	require.NoError(t, err)
	t.Cleanup(shop.Close)

	b.awaitSaying("17", `(?s)billing +OrderPlaced +It was handled.*checkout +- +Saga, completed.*payments +Invoiced +It was handled.*shipping +Invoiced +It is deferred`+
		`.*Called stripe`, "story")
	b.awaitSaying("\ufeff17 \t\r\n", "It was handled", "story")
	out, _ := b.given("23\n", 0, "story", "--consumer", "billing", "--type", "OrderPlaced", "--json")
	var story struct {
		Letters []struct{ Letter, Class, Type, Flaw string }
		Found   []struct{ State, Next string }
	}
	require.NoError(t, json.Unmarshal([]byte(out), &story))
	letter := story.Letters[0]
	require.Equal(t, []string{"invalid_key", "OrderPlaced", "wrong_field_type", "It is a dead letter"}, []string{letter.Class, letter.Type, letter.Flaw, story.Found[0].State})
	require.Contains(t, story.Found[0].Next, "oncebox dead show "+letter.Letter)
	_, errOut := b.given("no such order", cli.StatusFailed, "story")
	require.Contains(t, errOut, "can't be sure of billing: it has 1 dead letter in which no key could be found")
	require.NotRegexp(t, "never handled|no such order", errOut)
	b.given("17", cli.StatusWrongUse, "story", "--consumer", "biling")

	out, _ = b.do(0, "dead", "show", letter.Letter)
	require.Regexp(t, `(?s)type +OrderPlaced.*next +have the producer send it again corrected`, out)
	out, _ = b.do(0, "dead", "list", "--since", "1d")
	require.Regexp(t, `OrderReturned +type "OrderReturned" has no handler`, out)
	require.NotContains(t, out, "Harbour")
	out, _ = b.do(0, "dead", "list", "--until", "1d")
	require.Equal(t, "none\n", out)
	out, _ = b.do(0, "dead", "causes")
	require.Regexp(t, `10 × address # is not valid\n.*\n  of type OrderPlaced\n`, out)

	b.awaitSaying("", `^CLAIM.*\n(\S+ +shipping +invoices +Invoiced +1 .* in \d+m\w*\n){2}- +billing +orders +- +0 .* when its dead letter is redriven\n`+
		`\S+ +payments +invoices +Invoiced +1 .* when its dead letter is redriven\n`+
		`\nMESSAGES.*\n2 +shipping +- +1 +in \d+m\w* +the carrier has no tour to that place today\n$`, "deferred", "list")
	out, errOut = b.do(0, "deferred", "list", "--consumer", "shipping", "--limit", "1", "--json")
	require.Contains(t, errOut, "there are more")
	require.Equal(t, 1, strings.Count(out, `"type":"Invoiced"`), out)
	b.do(cli.StatusWrongUse, "deferred", "list", "--consumer", "shipment")

	for command, says := range map[string]string{"consumers": "shipping", "jobs": "daily-report", "trail": "demo", "outbox": "receipts", "records": "payments  unknown"} {
		out, _ = b.do(0, command, "list")
		require.Contains(t, out, says, command)
	}
	b.do(cli.StatusFound, "stuck", "list")
	b.do(cli.StatusWrongUse, "consumers", "list", "billing")

	for line, offers := range map[string]string{
		"dead list --consumer": "billing", "consumers pause": "shipping", "jobs run": "daily-report", "story --type": "Invoiced", "dead list --topic": "orders",
		"dead list --class": "invalid_key", "dead redrive --forecast": "runs", "console --allow": "reveal", "records list --status": "unknown",
	} {
		words := strings.Fields(line)
		at := min(len(words)-strings.Count(line, "--"), 2)
		_, out, _ := execute(t, "", append(append(append([]string{"__complete"}, words[:at]...), "--schema", b.db.Schema), append(words[at:], "")...)...)
		require.Contains(t, strings.Split(out, "\n"), offers, line)
	}
}
