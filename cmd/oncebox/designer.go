package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/program"
	"github.com/oncebox/oncebox/cmd/internal/design/running"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/store/postgres"
)

// memory is the state stored in a document: the facts from the database, and the diagram setting.
type memory struct {
	Diagrams design.Diagrams `json:"diagrams,omitempty"`
	Database design.Facts    `json:"database,omitzero"`
}

// designer writes a system's design, or checks what is written.
type designer struct {
	page
	designFlags
	command *cobra.Command
	folders []string

	shelf          shelf
	kept           memory // of the document that is there
	code, database design.Facts
	said           []byte // contents of the answers file
}

func newDesigner(command *cobra.Command, flags designFlags, folders []string) *designer {
	if len(folders) == 0 {
		folders = []string{"./..."}
	}
	return &designer{page: pageOf(command), designFlags: flags, command: command, folders: folders}
}

func (d *designer) run(ctx context.Context) (err error) {
	if d.shelf, err = findShelf(d.to, d.format, d.layout); err != nil {
		return err
	}
	if err := d.gather(ctx); err != nil {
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
	d.note("%s", inventory(plan))
	if d.answers == "" && !d.json && isTerminal(d.command.InOrStdin()) && isTerminal(d.out) {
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
func (d *designer) gather(ctx context.Context) (err error) {
	if len(d.shelf.memory) > 0 {
		if err := json.Unmarshal(d.shelf.memory, &d.kept); err != nil {
			return fmt.Errorf("read what the document remembers: %w", err)
		}
	}
	if d.code, err = program.Read(d.folders...); err != nil {
		return err
	}
	if os.Getenv(dsnVariable) != "" {
		options := schemaOf(d.command)
		err = connected(d.command, connections, func(pool *pgxpool.Pool) error {
			st, err := postgres.New(pool, postgres.Config{Schema: options.Schema})
			if err != nil {
				return err
			}
			d.database, err = running.Read(ctx, pool, st, options)
			return err
		})
	} else {
		d.database = d.kept.Database
	}
	if err != nil {
		return err
	}
	d.said, err = os.ReadFile(d.answersFile())
	if d.answers == "" && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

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
	if os.Getenv(dsnVariable) == "" {
		database = database.Besides(d.code)
	}
	return design.New(design.Merge(d.code, database, people)), nil
}

// document renders a plan. --date and SOURCE_DATE_EPOCH override date.
func (d *designer) document(plan design.Plan, date time.Time) (document.Document, error) {
	if d.date != "" {
		given, err := time.Parse(time.DateOnly, d.date)
		if err != nil {
			return document.Document{}, wrongUse("--date %s: write it as in 2026-01-31", d.date)
		}
		date = given
	} else if epoch := os.Getenv("SOURCE_DATE_EPOCH"); epoch != "" {
		seconds, err := strconv.ParseInt(epoch, 10, 64)
		if err != nil {
			return document.Document{}, wrongUse("SOURCE_DATE_EPOCH is no number of seconds")
		}
		date = time.Unix(seconds, 0)
	}
	plan.Diagrams = cmp.Or(design.Diagrams(d.diagrams), d.kept.Diagrams)
	doc := chapters.Write(plan, date.UTC().Truncate(24*time.Hour))
	var err error
	doc.Memory, err = json.Marshal(memory{plan.Diagrams, d.database})
	return doc, err
}
