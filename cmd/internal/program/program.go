// Package program is the command on a store other than Postgres. A [Program] adds what only that store knows.
package program

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/commands"
	"github.com/oncebox/oncebox/cmd/internal/design/designer"
	"github.com/oncebox/oncebox/cmd/internal/examine"
	"github.com/oncebox/oncebox/cmd/internal/keys"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/store"
)

// Store is what a program connects to. Commands ask for its other roles by [cli.Role].
type Store interface {
	store.Base
	store.Checking
	doctor.Store
	keys.Store
	// Prepare creates what the store needs.
	Prepare(ctx context.Context) error
	// Name is that of its database, table or prefix.
	Name() string
}

// Program is the command for one kind of store.
type Program[S Store] struct {
	// Variable names the database, and Example is a value of it.
	Variable, Example string
	// Place is what a store's Name names, such as "database", and Keeps what it has there, such as "collections".
	Place, Keeps string
	// Prepares says what `migrate up` does.
	Prepares string
	// Refused is as in [commands.Own].
	Refused map[string]string
	// Connect calls use with the store that a value of Variable names, and closes it.
	Connect func(command *cobra.Command, value string, use func(S) error) error
	// Examine returns the doctor's findings about the servers. It may be nil.
	Examine func(ctx context.Context, st S) ([]doctor.Finding, error)
}

// Main runs the command, and ends the process.
func (p Program[S]) Main() {
	_, releases := any(*new(S)).(store.Releasing)
	root := commands.Root(commands.Own{
		Variable: p.Variable, Keeps: p.Keeps, Refused: p.Refused, Releases: releases, Doctor: examine.Command(p.examine), Migrate: p.migrateCommand(),
		Develop: []*cobra.Command{designer.Command(nil)},
	})
	hidePostgres(root)
	commands.Main(root, p.open)
}

// hidePostgres takes the flags for Postgres out of the help.
func hidePostgres(command *cobra.Command) {
	_ = command.Flags().MarkHidden("schema") // some have none
	_ = command.Flags().MarkHidden("database")
	for _, below := range command.Commands() {
		hidePostgres(below)
	}
}

// open is the program's [cli.Backend].
func (p Program[S]) open(command *cobra.Command, use func(cli.Opened) error) error {
	return p.connected(command, func(st S) error {
		if err := st.Check(command.Context(), store.UseReader); err != nil {
			return err
		}
		return use(cli.Opened{Store: st, Name: st.Name()})
	})
}

func (p Program[S]) connected(command *cobra.Command, use func(S) error) error {
	value := os.Getenv(p.Variable)
	switch {
	case command.Flags().Changed("schema"):
		return cli.WrongUse("--schema is for Postgres: name the database in $%s%s", p.Variable, cli.OtherEditions(command))
	case cli.Chosen(command).Name != "":
		return cli.WrongUse("$%s is for Postgres: unset it, and name the database in $%s%s", cli.DatabasesVariable, p.Variable, cli.OtherEditions(command))
	case value == "":
		return cli.Unnamed(command, p.Example)
	}
	return p.Connect(command, value, func(st S) error { return cli.Withheld(st, use(st)) })
}

var refused = doctor.Finding{
	Rule: "store-refused", Severity: doctor.Wrong,
	Hurts: "Services wait or fail to start, and the doctor cannot examine the store", Remedy: "Do what the finding says",
}

// examine does not refuse a store that is not prepared: that is a finding.
func (p Program[S]) examine(command *cobra.Command) (findings []doctor.Finding, err error) {
	ctx := command.Context()
	err = p.connected(command, func(st S) error {
		if err := st.Check(ctx, store.UseReader); errors.Is(err, store.ErrUnavailable) {
			return err
		} else if err != nil {
			findings = append(findings, refused.At("", "%v", cli.Withheld(st, err)))
			return nil
		}
		facts, err := doctor.GatherStore(ctx, st)
		if err == nil && p.Examine != nil {
			findings, err = p.Examine(ctx, st)
		}
		findings = append(findings, doctor.Diagnose(facts)...)
		return err
	})
	return findings, err
}

type layoutView struct {
	Database string `json:"database"`
	Prepared bool   `json:"prepared"`
}

func (p Program[S]) migrateCommand() *cobra.Command {
	migrate := &cobra.Command{Use: "migrate", Short: p.Prepares}
	add := func(use, short string, run func(S, context.Context) error) {
		command := &cobra.Command{Use: use, Short: short, Args: cli.NoArguments, RunE: func(command *cobra.Command, _ []string) error {
			return p.connected(command, func(st S) error {
				page, called := cli.PageOf(command), p.Place+" "+st.Name()
				switch err := run(st, command.Context()); {
				case errors.Is(err, store.ErrNoTables):
					return errors.Join(page.Print(layoutView{st.Name(), false}, called+": is not prepared"), cli.Found("run `oncebox migrate up`"))
				case err != nil:
					return err
				}
				return page.Print(layoutView{st.Name(), true}, called+": is prepared")
			})
		}}
		cli.JSONFlag(command)
		migrate.AddCommand(cli.AsksAll(command))
	}
	add("up", p.Prepares, S.Prepare)
	add("status", "Check the "+p.Place+"; exit status 3 if it is not prepared", func(st S, ctx context.Context) error {
		return st.Check(ctx, store.UseReader)
	})
	return migrate
}

const graceVariable = "ONCEBOX_GRACE"

// Grace returns the services' Config.Grace from ONCEBOX_GRACE, or else 0. What a command changes expires by it.
func Grace() (time.Duration, error) {
	text := os.Getenv(graceVariable)
	grace, err := cli.ParseDuration(text)
	if err != nil && text != "" {
		return 0, cli.WrongUse("%s is not a length of time, as in 30d", graceVariable)
	}
	return grace, nil
}

// Why commands do not apply to a store whose items expire, and that has neither sagas nor deferral.
const (
	NoSagas    = "this store has no sagas; for the steps of a leased handler, see `oncebox records list`"
	NoDeferral = "this store defers nothing: a failed message stays with the broker, which redelivers it; after its last attempt, see `oncebox dead list`"
	NoPauses   = "on Redis and DynamoDB, the claims that a paused consumer's backlog needs would expire; stop its processes instead"
	NoRestore  = "this store holds nothing back during a replay; use `oncebox claims distrust --all`"
	NoVersions = "this store keeps no versions, so no message is stale"
	NoSweeps   = "what is old expires by itself, so no sweep is recorded; `oncebox doctor` checks the store"
)
