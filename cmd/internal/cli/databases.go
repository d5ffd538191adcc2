package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/shards"
	"github.com/oncebox/oncebox/store"
)

// DatabasesVariable lists several databases; see [shards.Environment].
const DatabasesVariable = "ONCEBOX_DATABASES"

// askedAtOnce limits the number of databases that are queried concurrently.
const askedAtOnce = 20

// databaseFlag lets a command work on one of several databases.
func databaseFlag(command *cobra.Command) {
	command.Flags().String("database", "", "name of the database to use, from $"+DatabasesVariable)
}

// Listed returns the databases in ONCEBOX_DATABASES, or only the one that --database selects. It returns nil if the
// variable is not set.
func Listed(command *cobra.Command) ([]shards.Database, error) {
	wanted, _ := command.Flags().GetString("database")
	if os.Getenv(DatabasesVariable) == "" {
		if wanted != "" {
			return nil, WrongUse("--database needs $%s, which lists the databases", DatabasesVariable)
		}
		return nil, nil
	}
	all, err := shards.Environment(DatabasesVariable)(command.Context())
	if err != nil || wanted == "" {
		return all, err
	}
	at := slices.IndexFunc(all, func(one shards.Database) bool { return one.Name == wanted })
	if at < 0 {
		return nil, WrongUse("--database: there is none of this name; there are: %s", namesOf(all))
	}
	return all[at : at+1], nil
}

func namesOf(all []shards.Database) string {
	names := make([]string, len(all))
	for i, one := range all {
		names[i] = one.Name
	}
	return strings.Join(names, ", ")
}

// AsksAll makes a command run on all databases concurrently. It suits commands that only read, or do the same
// everywhere. The output is merged, with a column for the database and a row for each one that is down.
func AsksAll(command *cobra.Command) *cobra.Command {
	databaseFlag(command)
	run := command.RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		all, err := Listed(command)
		switch {
		case err != nil:
			return err
		case len(all) == 0:
			return run(command, args)
		case command.Flags().Changed("database"):
			return run(on(command, &Answer{Database: all[0]}, false), args)
		}
		return tellAll(PageOf(command), askAll(command, all, func(command *cobra.Command) error { return run(command, args) }))
	}
	return command
}

// AsksOne makes a command require --database if there are several, as applying an operator's decision does.
func AsksOne(command *cobra.Command) *cobra.Command {
	databaseFlag(command)
	run := command.RunE
	command.RunE = func(command *cobra.Command, args []string) error {
		all, err := Listed(command)
		switch {
		case err != nil:
			return err
		case len(all) == 0:
			return run(command, args)
		case len(all) > 1:
			return WrongUse("--database is missing: this command runs on one database; there are: %s", namesOf(all))
		case os.Getenv(Variable(command)) != "" && !command.Flags().Changed("database"):
			return WrongUse("--database is missing: $%s and $%s are both set, and may name different ones; --database %s is that of $%s, or unset that",
				DatabasesVariable, Variable(command), all[0].Name, DatabasesVariable)
		}
		return run(on(command, &Answer{Database: all[0]}, false), args)
	}
	return command
}

type answerKey struct{}

// on returns a copy of command that runs on a's database. If collected is set, the output is stored in a.
func on(command *cobra.Command, a *Answer, collected bool) *cobra.Command {
	a.collected = collected
	one := *command
	one.SetContext(context.WithValue(command.Context(), answerKey{}, a))
	return &one
}

// On returns a copy of command that runs on one of several databases, with this context.
func On(ctx context.Context, command *cobra.Command, database shards.Database) *cobra.Command {
	one := *command
	one.SetContext(ctx)
	return on(&one, &Answer{Database: database}, false)
}

// Chosen is the database that a command works on, if there are several.
func Chosen(command *cobra.Command) shards.Database {
	if a, is := command.Context().Value(answerKey{}).(*Answer); is {
		return a.Database
	}
	return shards.Database{}
}

// answerOf is where a command's page is collected; nil when it is printed.
func answerOf(command *cobra.Command) *Answer {
	if command.Context() != nil {
		if a, is := command.Context().Value(answerKey{}).(*Answer); is && a.collected {
			return a
		}
	}
	return nil
}

// Answer holds a command's output and error for one database.
type Answer struct {
	Database  shards.Database
	collected bool
	Values    []any
	parts     []any
	Err       error
}

func (a *Answer) keep(value any, parts []any) error {
	a.Values, a.parts = append(a.Values, value), append(a.parts, parts...)
	return nil
}

// label puts the database before each line that is not empty.
func (a *Answer) label(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) != "" {
			out.WriteString(a.Database.Name + ": ")
		}
		out.WriteString(line)
	}
	return out.String()
}

// isNowhere reports whether a database only lacks what was asked for, which another one may have.
func (a *Answer) isNowhere() bool {
	return statusOf(a.Err, true) == StatusWrongUse ||
		errors.Is(a.Err, store.ErrNoClaim) || errors.Is(a.Err, store.ErrNoLetter) || errors.Is(a.Err, store.ErrNoSaga)
}

func (a *Answer) hasFailed() bool { return a.Err != nil && statusOf(a.Err, true) != StatusFound }

// askAll runs a command on all databases concurrently. Each run gets the whole standard input.
func askAll(command *cobra.Command, all []shards.Database, run func(*cobra.Command) error) []*Answer {
	in := command.InOrStdin()
	command.SetIn(&whole{in, sync.OnceValues(func() ([]byte, error) { return io.ReadAll(in) })})
	errOut := &turns{to: command.ErrOrStderr()}
	answers, places := make([]*Answer, len(all)), make(chan struct{}, askedAtOnce)
	var asking sync.WaitGroup
	for i, database := range all {
		a := &Answer{Database: database}
		answers[i] = a
		asking.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			one := on(command, a, true)
			one.SetErr(errOut)
			a.Err = run(one)
		})
	}
	asking.Wait()
	return answers
}

// turns serializes concurrent writes.
type turns struct {
	mu sync.Mutex // guards to
	to io.Writer
}

func (t *turns) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.to.Write(line)
}

// whole is an input that several readers can each read in full.
type whole struct {
	io.Reader
	all func() ([]byte, error)
}

// inputOf is a command's standard input, from its beginning for each database that is asked.
func inputOf(command *cobra.Command) io.Reader {
	in := command.InOrStdin()
	if many, is := in.(*whole); is {
		all, err := many.all()
		if err != nil {
			return in // reading it repeats the error
		}
		return bytes.NewReader(all)
	}
	return in
}

// tellAll prints the answers as one page, and returns an error with the worst exit status.
func tellAll(p Page, answers []*Answer) error {
	if slices.ContainsFunc(answers, func(a *Answer) bool { return !a.hasFailed() }) {
		answers = slices.DeleteFunc(answers, (*Answer).isNowhere)
	} else if !slices.ContainsFunc(answers, func(a *Answer) bool { return !a.isNowhere() }) {
		return answers[0].Err // no database has it
	}
	value, err := Joined(answers)
	if err != nil {
		return err
	}
	if err := p.Print(value, merged(answers)...); err != nil {
		return err
	}
	return EndOf(answers)
}

// EndOf returns an error with the worst exit status of the answers. The page already shows why each failed.
func EndOf(answers []*Answer) error {
	worst := 0
	var said, failed []string
	for _, a := range answers {
		if a.Err == nil {
			continue
		}
		if status := statusOf(a.Err, true); worst == 0 || status < worst { // 3 is only that something was found
			worst = status
		}
		if a.hasFailed() {
			failed = append(failed, a.Database.Name)
		} else if text := a.Err.Error(); !slices.Contains(said, text) {
			said = append(said, text)
		}
	}
	if worst == 0 {
		return nil
	}
	if len(failed) > 0 {
		said = append(said, "failed: "+strings.Join(failed, ", "))
	}
	return &statusError{worst, errors.New(strings.Join(said, "\n"))}
}

// Joined merges the JSON output into one list and adds the database to each object. A failure becomes an object with
// the error.
func Joined(answers []*Answer) ([]json.RawMessage, error) {
	all := []json.RawMessage{}
	for _, a := range answers {
		for _, value := range a.Values {
			text, err := JSON(value)
			if err != nil {
				return nil, err
			}
			objects := []json.RawMessage{text}
			if text[0] == '[' {
				if err := json.Unmarshal(text, &objects); err != nil {
					return nil, err
				}
			}
			for _, one := range objects {
				all = append(all, a.named(one))
			}
		}
		if a.hasFailed() {
			text, err := JSON(map[string]string{"error": a.Err.Error()})
			if err != nil {
				return nil, err
			}
			all = append(all, a.named(text))
		}
	}
	return all, nil
}

// named is a JSON object with the name of its database, which needs no escaping.
func (a *Answer) named(object json.RawMessage) json.RawMessage {
	rest := bytes.TrimPrefix(object, []byte("{"))
	if !bytes.Equal(rest, []byte("}")) {
		rest = append([]byte(","), rest...)
	}
	return append([]byte(`{"database":"`+a.Database.Name+`"`), rest...)
}

// merged merges the text output. Tables with the same header are joined and get a database column; other lines are
// prefixed with the database.
func merged(answers []*Answer) (parts []any) {
	tables := make(map[string]int) // by their heads: where they are in parts
	for _, a := range answers {
		for _, part := range a.parts {
			rows, is := part.(Table)
			if !is {
				parts = append(parts, strings.TrimSuffix(a.label(fmt.Sprint(part)+"\n"), "\n"))
				continue
			}
			head := fmt.Sprint(rows[0]...)
			at, known := tables[head]
			if !known {
				at = len(parts)
				tables[head] = at
				parts = append(parts, Table{append([]any{"DATABASE"}, rows[0]...)})
			}
			all := parts[at].(Table)
			for _, row := range rows[1:] {
				all = append(all, append([]any{a.Database.Name}, row...))
			}
			parts[at] = all
		}
	}
	var down Table
	for _, a := range answers {
		if a.hasFailed() {
			down = append(down, []any{a.Database.Name, "failed: " + a.Err.Error()})
		}
	}
	if len(down) == 0 {
		return parts
	}
	for i, part := range parts {
		if rows, is := part.(Table); is {
			parts[i] = append(rows, down...)
			return parts
		}
	}
	return append(parts, append(Table{{"DATABASE", "RESULT"}}, down...))
}
