package answers

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// reply is what a line says, with what the same person said just before: a value and then its reason, or the
// other way round.
func reply(one design.Question, before, line string) string {
	line = chosen(one, line)
	if strings.HasSuffix(one.ID, ".damage") {
		line = costed(one, line)
	}
	reason := isSentence.MatchString(line) && !strings.Contains(line, ": ")
	if cost, is := costs.of(line); is && strings.HasSuffix(one.ID, ".damage") && isSentence.MatchString(before) {
		return cost + ": " + before
	}
	if reason && before != "" && usable(one, before) == nil && reasonless(one, before) {
		values := strings.Split(before, ",")
		for i, value := range values {
			values[i] = strings.TrimSpace(value) + ": " + line
		}
		return strings.Join(values, "; ")
	}
	if field, _, reasoned := strings.Cut(one.Example, ": "); reason && reasoned && strings.HasSuffix(one.ID, ".compare") && !one.Required {
		return field + ": " + line // it was asked why this field counts
	}
	return line
}

// costed puts a colon between a kind of damage, or its number, and what happens: "money the customer pays twice".
func costed(one design.Question, line string) string {
	first, rest, more := strings.Cut(line, " ")
	if !more || strings.Contains(line, ":") || usable(one, line) == nil {
		return line
	}
	cost, is := costs.of(chosen(one, strings.TrimRight(first, ",.;)")))
	switch {
	case !is:
		return line
	case isNothing(cost), predicate.MatchString(rest): // money is lost
		return cost + ": " + line
	}
	return cost + ": " + rest
}

var predicate = regexp.MustCompile(`^(is|are|was|were|gets?|goes|may|can|could|will|would|has|have|moves?|leaves?)\b`)

// guess prefixes a description of damage with the assumed kind, if it names none.
func guess(one design.Question, line string) string {
	kind, _, known := strings.Cut(one.Assumed, ": ")
	if !known || !strings.HasSuffix(one.ID, ".damage") || !isSentence.MatchString(line) || evasive.MatchString(line) || strings.Contains(line, ":") {
		return ""
	}
	return kind + ": " + line
}

// chosen puts choices in the place of their numbers: "2", "1, 3" or "2: a reason".
func chosen(one design.Question, line string) string {
	if len(one.Choices) == 0 {
		return line
	}
	for _, choice := range one.Choices {
		if strings.EqualFold(choice, line) {
			return choice
		}
	}
	numbers, rest, reasoned := strings.Cut(line, ":")
	var words []string
	for _, number := range strings.FieldsFunc(numbers, func(letter rune) bool { return strings.ContainsRune(" ,;.)", letter) }) {
		i, err := strconv.Atoi(number)
		if err != nil || i < 1 || i > len(one.Choices) {
			return line
		}
		words = append(words, one.Choices[i-1])
	}
	if reasoned {
		return strings.Join(words, ", ") + ":" + rest
	}
	return strings.Join(words, ", ")
}

// evasive matches non-answers such as "no idea".
var evasive = regexp.MustCompile(`(?i)^(\W*|help|yes|no|y|n|ok|idk|tbd|todo|n/?a|unknown|not sure|no idea|((i|we) )?(don'?t|don’t|do not) know.*)\W*$`)

// usable says why a line is no answer to a question.
func usable(one design.Question, line string) error {
	if evasive.MatchString(line) {
		return errors.New("that does not answer the question")
	}
	if slices.Contains(one.Choices, line) {
		return nil
	}
	if _, err := formAt(pathOf(one.ID)); err != nil && len(one.Choices) > 0 { // it is about something else than the file
		return errors.New("there are " + strings.Replace(quoted(one.Choices), " or ", " and ", 1))
	}
	said, err := understood(one.ID, line)
	if err != nil && strings.HasSuffix(one.ID, ".damage") && isSentence.MatchString(line) && !strings.Contains(line, ":") {
		return errors.New("is that " + quoted(costs.words) + "? The word is enough now")
	}
	if like, _ := understood(one.ID, one.Example); err != nil && len(like) > 0 && len(like[0].entries) > 0 && like[0].entries[0].is == "" {
		return errors.New("the question is why: a few words are enough")
	}
	if err != nil {
		return err
	}
	if len(one.Choices) > 0 && len(said[0].entries) > 0 && said[0].entries[0].is == "" {
		return errors.New("that is a reason: please begin with one of " + quoted(one.Choices))
	}
	return nil
}

// reasonless reports whether an answer lacks the reason that the example has. Nothing needs none.
func reasonless(one design.Question, line string) bool {
	reason := func(line string) bool {
		said, err := understood(one.ID, line)
		return err != nil || len(said[0].entries) == 0 || said[0].entries[0].why != "" || len(said[0].path) > 2 && slices.Contains(costs.words, said[0].path[2])
	}
	return strings.HasPrefix(one.ID, "actions.") && one.Example != "" && reason(one.Example) && !reason(line) && !isNothing(line)
}
