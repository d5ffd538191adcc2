package program_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/program"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func read(t *testing.T, folders ...string) design.Facts {
	t.Helper()
	facts, err := program.Read(folders...)
	require.NoError(t, err)
	return facts
}

// told is what is known of an action, a line for each kind of fact. Defaults have a ~ before them.
func told(a design.Action) string {
	lines := []string{line("", a.Name, string(a.Kind), string(a.Guard.Is))}
	add := func(name string, said ...string) {
		if joined := line(name, said...); joined != name+":" {
			lines = append(lines, joined)
		}
	}
	add("does", say(a.Does))
	add("from", say(a.Route), say(a.Broker), say(a.Topic))
	add("again", every(a.Again))
	if a.Key.Known() {
		add("key", a.Key.Is.How, string(a.Key.Is.By), say(a.Scope))
	}
	add("compared", every(a.Compared))
	if a.Recovery.Known() {
		add("recovery", string(a.Recovery.Is.Path), length(a.Recovery.Is.Window))
	}
	add("times", span("timeout", a.Timeout), span("lease", a.Lease), span("retention", a.Retention), span("horizon", a.Horizon))
	if a.Observes.Is {
		add("observes", say(a.Observes))
	}
	if a.Answers.Known() && a.Answers.From[0].By != document.Known {
		add("answers", say(a.Answers), say(a.Sealed))
	}
	for _, one := range a.Writes {
		add("writes", strings.Join(append([]string{one.Is.Table}, one.Is.Columns...), " "), map[bool]string{true: "in tx"}[one.Is.Tx], map[bool]string{true: "on conflict"}[one.Is.Conflict])
	}
	add("changes", every(a.Changes))
	add("calls", every(a.Calls))
	for _, one := range a.Publishes {
		add("publishes", one.Is.Topic, one.Is.Type, string(one.Is.Via), one.Is.Order)
	}
	for _, one := range a.Steps {
		add("step", one.Name, one.Kind, one.Undo, one.By, map[bool]string{true: "pivot"}[one.Pivot], map[bool]string{true: "harmless"}[one.Harmless], fmt.Sprint(one.Attempts))
	}
	return strings.Join(lines, "\n")
}

func line(name string, said ...string) string {
	var all []string
	for _, one := range said {
		if one != "" {
			all = append(all, one)
		}
	}
	if name == "" {
		return strings.Join(all, ", ")
	}
	return strings.TrimSuffix(name+": "+strings.Join(all, ", "), " ")
}

func say[T any](one design.Fact[T]) string {
	switch {
	case !one.Known():
		return ""
	case one.From[0].By == document.Known:
		return fmt.Sprint("~", one.Is)
	}
	return fmt.Sprint(one.Is)
}

func every[T any](all []design.Fact[T]) string {
	var said []string
	for _, one := range all {
		said = append(said, say(one))
	}
	return strings.Join(said, ", ")
}

func span(name string, one design.Fact[time.Duration]) string {
	if !one.Known() {
		return ""
	}
	if one.From[0].By == document.Known {
		return name + " ~" + length(one.Is)
	}
	return name + " " + length(one.Is)
}

func length(of time.Duration) string {
	if of == 0 {
		return ""
	}
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(of.String())
}

func all(facts design.Facts) string {
	var said []string
	for _, one := range facts.Actions {
		said = append(said, told(one))
	}
	return "\n" + strings.Join(said, "\n\n") + "\n"
}
