package answers

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// Ask asks the questions one by one, and returns the answers by question ID. An empty line accepts the assumption.
// After an invalid answer, it asks once more with an example. A question that was asked but not answered maps to "".
//
// If person is closed or ctx ends, Ask returns the answers so far and no error.
func Ask(ctx context.Context, questions []design.Question, person <-chan string, out io.Writer) (answered map[string]string, err error) {
	answered = make(map[string]string)
	if len(questions) == 0 {
		return answered, nil
	}
	w := &wizard{lines: person, out: out}
	w.say("%s only people can answer. Enter skips one: the document then says what it assumes.\nCtrl-C ends the questions, and keeps the answers.\n", many(len(questions)))
	for i, one := range questions {
		w.say("\n%d of %d  %s\n", i+1, len(questions), one.Text)
		w.help(one)
		said, more := w.answer(ctx, one)
		if !more {
			w.say("\nYour answers so far are kept.\n")
			break
		}
		answered[one.ID] = said
	}
	return answered, w.err
}

func many(questions int) string {
	if questions == 1 {
		return "There is 1 question that"
	}
	return fmt.Sprintf("There are %d questions that", questions)
}

// wizard is an interactive session.
type wizard struct {
	lines <-chan string
	out   io.Writer
	err   error
}

func (w *wizard) say(format string, args ...any) {
	if w.err == nil {
		_, w.err = fmt.Fprintf(w.out, format, args...)
	}
}

// help shows what can be answered.
func (w *wizard) help(one design.Question) {
	widest := 0
	for _, choice := range one.Choices {
		widest = max(widest, len(choice))
	}
	for i, choice := range one.Choices {
		if i < len(one.Meanings) {
			choice = fmt.Sprintf("%-*s  %s", widest, choice, one.Meanings[i])
		}
		w.say("  %d  %s\n", i+1, strings.TrimSpace(choice))
	}
	if one.Example != "" && !slices.Contains(one.Choices, one.Example) {
		w.say("  example  %s\n", one.Example)
	}
	if one.Assumed != "" {
		w.say("  Enter    %s\n", one.Assumed)
	}
}

// answer reads an answer, and asks once more if it is invalid or lacks a reason. more is false once the input has
// ended.
func (w *wizard) answer(ctx context.Context, one design.Question) (said string, more bool) {
	first := "" // what was said the first time
	kept := ""  // of that what can be used
	for again := range 2 {
		w.say("> ")
		var line string
		select {
		case <-ctx.Done():
			return "", false
		case line, more = <-w.lines:
			if !more || w.err != nil {
				return "", false
			}
		}
		if line = strings.TrimSpace(line); line == "" || strings.EqualFold(line, "skip") {
			return kept, true
		}
		line = reply(one, first, line)
		switch wrong := usable(one, line); {
		case wrong == nil && (again > 0 || !reasonless(one, line)):
			return line, true
		case wrong == nil:
			kept = line
			rest := "And why"
			if strings.HasSuffix(one.ID, ".damage") {
				rest = "And what happens"
			}
			w.say("  %s%s? Enter leaves that open.\n", rest, instance(reasoned(one, line)))
		case again == 0 && guess(one, line) != "":
			kept = guess(one, line)
			w.say("  %s. Enter takes `%s`.\n", capital(wrong.Error()), strings.Split(kept, ":")[0])
		case again == 0:
			w.say("  %s.\n  Once more%s. Enter skips it.\n", capital(wrong.Error()), instance(one))
		case kept == "" && guess(one, line) != "":
			kept = guess(one, line)
			w.say("  It is kept as `%s`.\n", strings.Split(kept, ":")[0])
		case kept == "":
			w.say("  It stays open.\n")
		}
		first = line
	}
	return kept, true
}

// reasoned is a question whose value is known, and whose example is that of a reason alone.
func reasoned(one design.Question, value string) design.Question {
	if like, reason, both := strings.Cut(one.Example, ": "); both && strings.HasSuffix(one.ID, ".damage") {
		if one.Example = reason; like != value {
			one.Example, one.Choices = "", nil // it is about another kind of damage
		}
	}
	return one
}

// instance returns the example to show after an invalid answer.
func instance(one design.Question) string {
	switch {
	case one.Example != "":
		return ", for example `" + one.Example + "`"
	case len(one.Choices) > 0:
		return ", for example `" + one.Choices[0] + "`"
	}
	return ""
}

func capital(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

// Lines sends the lines of in until it or ctx ends. The caller must not read from in afterwards, since a pending read
// cannot be cancelled.
func Lines(ctx context.Context, in io.Reader) <-chan string {
	each := make(chan string)
	go func() {
		defer close(each)
		reader := bufio.NewReader(in)
		for {
			line, err := reader.ReadString('\n')
			if err != nil && line == "" {
				return
			}
			select {
			case each <- line:
			case <-ctx.Done():
				return
			}
		}
	}()
	return each
}
