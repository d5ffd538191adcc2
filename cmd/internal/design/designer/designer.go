// Package designer has `oncebox design`: it gathers the facts, asks the open questions, and writes the document or
// checks it.
package designer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/program"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// designFlags select the inputs and outputs of the design command.
type designFlags struct {
	format, layout, to        string
	answers, codeFolder, date string
	diagrams, detail          string
	check, questions          bool
	allowUnmet, force         bool
}

// Database reads the facts of the database that a command names. It is called only if one is named.
type Database func(command *cobra.Command) (design.Facts, error)

// Command returns `oncebox design`. If database is nil, it reads only source and answers.
func Command(database Database) *cobra.Command {
	var flags designFlags
	var source []string
	short, reads := "your code and database", " the database if\n"+cli.DSNVariable+" is set, and "
	if database == nil {
		short, reads = "your code", "\nand "
	}
	command := &cobra.Command{
		Use: "design [folder]...", Short: "Generate an idempotency design document from " + short,
		Long: "Write a document for reviewers, auditors and colleagues: where duplicates can occur, what they would\n" +
			"cost, and how they are handled. Its sources are the Go programs in the folders," +
			reads + answers.File + ", which holds your answers to questions that code cannot\n" +
			"settle. On a terminal, the command asks those questions.\n" +
			"  oncebox design ./...\n" +
			"  oncebox design --check ./...     in CI: fails if code, database, answers and document disagree\n\n" +
			"The default folder is ./... .",
		RunE: func(command *cobra.Command, folders []string) error {
			if !slices.Contains([]design.Diagrams{"", design.SomeDiagrams, design.AllDiagrams, design.NoDiagrams}, design.Diagrams(flags.diagrams)) {
				return cli.WrongUse("--diagrams %s: it is all, none or auto", flags.diagrams)
			}
			if !slices.Contains([]string{"", "brief", full}, flags.detail) {
				return cli.WrongUse("--detail %s: it is brief or full", flags.detail)
			}
			return newDesigner(command, database, flags, slices.Concat(folders, source)).run(command.Context())
		},
	}
	cli.SessionFlags(command)
	set := command.Flags()
	set.StringSliceVar(&source, "source", nil, "folders of Go code, the same as the arguments")
	set.StringVar(&flags.format, "format", "", "html or md (default: the existing document's format, or html)")
	set.StringVar(&flags.layout, "layout", string(document.Auto), "single, folder, or auto (a folder if the document is long)")
	set.StringVar(&flags.to, "out", "docs/"+usualName, "output path, with or without the extension")
	set.StringVar(&flags.answers, "answers", "", "read the answers from this file and ask no questions (default "+answers.File+")")
	set.BoolVar(&flags.questions, "questions", false, "print the open questions as JSON, and write nothing")
	set.BoolVar(&flags.check, "check", false, "write nothing; exit status 3 if the document is out of date")
	set.BoolVar(&flags.allowUnmet, "allow-unmet", false, "accept unmet requirements instead of exiting with status 3; the document lists the alternatives")
	set.StringVar(&flags.codeFolder, "code", "", "also generate code, tests, alerts and tables in this folder")
	set.StringVar(&flags.date, "date", "", "date of the document, as in 2026-01-31 (default $SOURCE_DATE_EPOCH, else that of its last change)")
	set.StringVar(&flags.diagrams, "diagrams", "", "all, none, or auto (where clearer than a table); defaults to the last setting, or auto")
	set.StringVar(&flags.detail, "detail", "", "brief (the system's own facts) or full (also alerts, tests, runbook and files); defaults to the last setting, or brief")
	set.BoolVar(&flags.force, "force", false, "overwrite files that this command has not written")
	command.MarkFlagsMutuallyExclusive("check", "questions", "code")
	return command
}

// full is the value of --detail for a document with the general sections.
const full = "full"

// memory is the state stored in a document: the facts from the database, and the settings for diagrams and detail.
type memory struct {
	Diagrams design.Diagrams `json:"diagrams,omitempty"`
	Full     bool            `json:"full,omitempty"`
	Database design.Facts    `json:"database,omitzero"`
}

// designer writes a system's design, or checks what is written.
type designer struct {
	cli.Page
	designFlags
	command      *cobra.Command
	readDatabase Database
	folders      []string

	output         output
	kept           memory // of the document that is there
	code, database design.Facts
	said           []byte // contents of the answers file
}

func newDesigner(command *cobra.Command, database Database, flags designFlags, folders []string) *designer {
	if len(folders) == 0 {
		folders = []string{"./..."}
	}
	return &designer{Page: cli.PageOf(command), designFlags: flags, command: command, readDatabase: database, folders: folders}
}

func (d *designer) run(ctx context.Context) (err error) {
	if d.output, err = findOutput(d.to, d.format, d.layout); err != nil {
		return err
	}
	if err := d.gather(); err != nil {
		return err
	}
	plan, err := d.plan(d.said)
	if err != nil {
		return err
	}
	switch {
	case d.questions:
		return d.list(plan.Questions)
	case d.check:
		return d.compare(plan)
	}
	d.Note("%s", inventory(plan))
	if d.answers == "" && !d.JSON && cli.IsTerminal(d.command.InOrStdin()) && cli.IsTerminal(d.Out) {
		if plan, err = d.talk(ctx, plan); err != nil {
			return err
		}
	}
	if len(plan.Actions) == 0 {
		return fmt.Errorf("there is nothing to write about yet: %s has no Go program that takes messages or requests, and %s names no actions. "+
			"On a terminal this command asks for them; or write:\n\nactions:\n  charge-card:\n    money: the customer is charged twice",
			strings.Join(d.folders, " "), d.answersFile())
	}
	if err := d.write(plan); err != nil {
		return err
	}
	return d.accept(plan)
}

// gather reads the program, the database and the answers. Without a database, it uses the facts stored in the
// document.
func (d *designer) gather() (err error) {
	if len(d.output.memory) > 0 {
		if err := json.Unmarshal(d.output.memory, &d.kept); err != nil {
			return fmt.Errorf("read what the document remembers: %w", err)
		}
	}
	if d.code, err = program.Read(d.folders...); err != nil {
		return err
	}
	switch {
	case d.code.Store.Known(): // facts of PostgreSQL are those of another system
	case d.looks():
		d.database, err = d.readDatabase(d.command)
	default:
		d.database = d.kept.Database
	}
	if err != nil {
		return err
	}
	d.said, err = answers.Load(d.answersFile())
	if d.answers == "" && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// looks reports whether there is a database to read.
func (d *designer) looks() bool { return d.readDatabase != nil && os.Getenv(cli.DSNVariable) != "" }

// answersFile returns the path of the answers file: in the working directory, or beside the only program read.
func (d *designer) answersFile() string {
	if d.answers != "" {
		return d.answers
	}
	if _, err := os.Stat(answers.File); err != nil && len(d.folders) == 1 {
		beside := filepath.Join(strings.TrimSuffix(d.folders[0], "..."), answers.File)
		if _, err := os.Stat(beside); err == nil {
			return beside
		}
	}
	return answers.File
}

// plan builds the plan from the given contents of the answers file.
func (d *designer) plan(said []byte) (design.Plan, error) {
	people, err := answers.Read(d.answersFile(), said)
	if err != nil {
		return design.Plan{}, err
	}
	database := d.database
	if !d.looks() {
		database = database.Besides(d.code)
	}
	return design.New(design.Merge(d.code, database, people)), nil
}

// document renders a plan. --date and SOURCE_DATE_EPOCH override date.
func (d *designer) document(plan design.Plan, date time.Time) (document.Document, error) {
	if d.date != "" {
		given, err := time.Parse(time.DateOnly, d.date)
		if err != nil {
			return document.Document{}, cli.WrongUse("--date %s: write it as in 2026-01-31", d.date)
		}
		date = given
	} else if epoch := os.Getenv("SOURCE_DATE_EPOCH"); epoch != "" {
		seconds, err := strconv.ParseInt(epoch, 10, 64)
		if err != nil {
			return document.Document{}, cli.WrongUse("SOURCE_DATE_EPOCH is no number of seconds")
		}
		date = time.Unix(seconds, 0)
	}
	plan.Diagrams = cmp.Or(design.Diagrams(d.diagrams), d.kept.Diagrams)
	plan.Brief = d.detail != full && (d.detail != "" || !d.kept.Full)
	doc := chapters.Write(plan, date.UTC().Truncate(24*time.Hour))
	var err error
	doc.Memory, err = json.Marshal(memory{plan.Diagrams, !plan.Brief, d.database})
	return doc, err
}
