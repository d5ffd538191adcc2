package answers_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

// questions are one of each kind.
var questions = []design.Question{
	{
		ID: "actions.billing.recovery", Required: true, Text: "billing: its process dies in the middle. What becomes of it?",
		Choices: []string{"roll back", "repeat within 24h", "ask"}, Example: "ask",
	},
	{ID: "actions.billing.lease", Required: true, Text: "billing: why is it taken over after 30 s?", Example: "the slowest run takes a second"},
	{ID: "actions.billing.damage", Text: "billing: what goes wrong if it runs twice?", Example: "money: the customer is charged twice", Assumed: "money: somebody pays twice"},
	{
		ID: "actions.billing.repeated-by", Text: "billing: who sends the same again?",
		Choices: []string{"double-click", "client-retry", "redelivery"}, Assumed: "double-click, client-retry",
	},
	{ID: "once", Text: "Several handlers write invoice. Which rows may be there once?", Example: "invoice: order_id", Assumed: "any number of rows"},
	{ID: "system", Text: "What is the system called?", Example: "Shop", Assumed: "the system"},
}

// typed are answers in the order of questions, or other lines, as a person types them.
func typed(t *testing.T, ask []design.Question, lines ...string) (answered map[string]string, seen string) {
	t.Helper()
	var screen strings.Builder
	answered, err := answers.Ask(t.Context(), ask, answers.Lines(t.Context(), strings.NewReader(strings.Join(lines, "\n"))), &screen)
	require.NoError(t, err)
	return answered, screen.String()
}

func TestAsk_LooksLikeATalk(t *testing.T) {
	t.Parallel()
	answered, seen := typed(t, questions, "retry", "3", "the slowest run takes a second", "the customer pays twice", "money", "1, 3", "one per order", "I don't know", "", "")
	require.Equal(t, map[string]string{
		"actions.billing.recovery":    "ask",
		"actions.billing.lease":       "the slowest run takes a second",
		"actions.billing.damage":      "money: the customer pays twice",
		"actions.billing.repeated-by": "double-click, redelivery",
		"once":                        "", "system": "",
	}, answered)
	looks(t, "talk.txt", seen)
}

func TestAsk_TakesChoicesByNumberOrWord(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"2": "repeat within 24h", "Rollback": "Rollback", "2: Stripe remembers it": "repeat within 24h: Stripe remembers it", "3.": "ask",
		"repeat within 23h, Stripe remembers it": "repeat within 23h, Stripe remembers it", "4": "", "because Stripe remembers it": "", "skip": "",
	} {
		answered, _ := typed(t, questions[:1], line)
		require.Equal(t, want, answered["actions.billing.recovery"], line)
	}
}

func TestAsk_TakesAValueAndItsReasonInTwoSteps(t *testing.T) {
	t.Parallel()
	damage := questions[2]
	fields := design.Question{ID: "actions.billing.compare", Required: true, Text: "billing: which fields make it another one, and why?", Example: "cents: another amount is another payment"}
	why := design.Question{ID: "actions.billing.compare", Text: "billing: why must this stay the same: weight?", Example: "weight: with another one it is another order"}
	for _, one := range []struct {
		asked design.Question
		lines []string
		want  string
	}{
		{damage, []string{"the customer pays twice", "money"}, "money: the customer pays twice"},
		{damage, []string{"money", "the customer pays twice"}, "money: the customer pays twice"},
		{damage, []string{"money", ""}, "money"},
		{damage, []string{"the customer pays twice", ""}, "money: the customer pays twice"},
		{damage, []string{"the customer pays twice", "it is bad"}, "money: the customer pays twice"},
		{damage, []string{"Shop", "the customer pays twice"}, "money: the customer pays twice"},
		{damage, []string{"data there are two rows"}, "data: there are two rows"},
		{damage, []string{"money is lost"}, "money: money is lost"},
		{damage, []string{"nothing happens"}, "nothing: nothing happens"},
		{damage, []string{"nothing"}, "nothing"},
		{fields, []string{"item, cents", "they make the order"}, "item: they make the order; cents: they make the order"},
		{fields, []string{"item", "?"}, "item"},
		{fields, []string{"nothing, the key says all"}, "nothing, the key says all"},
		{why, []string{"it decides the price"}, "weight: it decides the price"},
		{questions[1], []string{"30 s", "calls take 20"}, "30 s: calls take 20"},
	} {
		answered, seen := typed(t, []design.Question{one.asked}, append(one.lines, "", "")...)
		require.Equal(t, one.want, answered[one.asked.ID], seen)
		_, err := answers.Set(nil, answered, nil)
		require.NoError(t, err)
	}
}

func TestAsk_AsksWhatIsNotForTheFile(t *testing.T) {
	t.Parallel()
	answered, seen := typed(t, []design.Question{{ID: "format", Text: "How shall it be written?", Choices: []string{"html", "md"}}}, "pdf", "HTML")
	require.Equal(t, map[string]string{"format": "html"}, answered)
	require.Contains(t, seen, "There are `html` and `md`.")
}

func TestAsk_AsksNoQuestionMoreThanTwiceHoweverOftenItRuns(t *testing.T) {
	t.Parallel()
	var content []byte
	var screens strings.Builder
	for range 5 {
		ask := answers.Unasked(content, questions)
		answered, seen := typed(t, ask, strings.Split(strings.Repeat("?\n", 100), "\n")...)
		screens.WriteString(seen)
		changed, err := answers.Set(content, answered, questions)
		require.NoError(t, err)
		content = changed
	}
	require.Equal(t, 2*len(questions), strings.Count(screens.String(), "\n> "), screens.String())
	require.Empty(t, answers.Unasked(content, questions))
}

func TestAsk_KeepsWhatWasAnsweredWhenThePersonLeaves(t *testing.T) {
	t.Parallel()
	answered, seen := typed(t, questions, "ask", "calls take a second")
	require.Equal(t, map[string]string{"actions.billing.recovery": "ask", "actions.billing.lease": "calls take a second"}, answered)
	require.Contains(t, seen, "Your answers so far are kept.")

	changed, err := answers.Set(nil, answered, questions[2:])
	require.NoError(t, err)
	require.Equal(t, questions[2:], answers.Unasked(changed, questions[2:]), "what nobody was asked comes the next time")

	ctx, interrupt := context.WithCancel(t.Context())
	keyboard, person := io.Pipe()
	t.Cleanup(func() { _ = person.Close() })
	answered, err = answers.Ask(ctx, questions[:2], answers.Lines(ctx, io.MultiReader(strings.NewReader("ask\n"), keyboard)), screen(func(text string) {
		if strings.Contains(text, "2 of 2") {
			interrupt()
		}
	}))
	require.NoError(t, err)
	require.Equal(t, map[string]string{"actions.billing.recovery": "ask"}, answered)
}

// screen calls itself with all that is written.
type screen func(text string)

func (s screen) Write(text []byte) (int, error) {
	s(string(text))
	return len(text), nil
}

func TestUnasked_TakesAFewAtATime(t *testing.T) {
	t.Parallel()
	var all []design.Question
	for i := range 40 {
		all = append(all, design.Question{ID: "actions." + strings.Repeat("a", i+1) + ".does"})
	}
	require.Equal(t, all[:11], answers.Unasked(nil, all))
}

func TestAsk_SaysWhatChoicesMean(t *testing.T) {
	t.Parallel()
	facts := design.Facts{Actions: []design.Action{{Name: "billing"}}}
	at := slices.IndexFunc(design.New(facts).Questions, func(one design.Question) bool { return one.ID == "actions.billing.recovery" })
	_, seen := typed(t, design.New(facts).Questions[at:at+1], "3")
	require.Contains(t, seen, "\n  3  ask                the outcome is looked up at the remote service\n")
}
