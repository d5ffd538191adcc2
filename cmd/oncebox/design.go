package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/answers"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// designFlags select the inputs and outputs of the design command.
type designFlags struct {
	format, layout, to        string
	answers, codeFolder, date string
	diagrams                  string
	check, questions          bool
	allowUnmet, force         bool
}

func designCommand() *cobra.Command {
	var flags designFlags
	command := &cobra.Command{
		Use: "design [folder]...", Short: "Generate an idempotency design document from your code and database",
		Long: "Write a document for reviewers, auditors and colleagues: where duplicates can occur, what they would\n" +
			"cost, and how they are handled. Its sources are the Go programs in the folders, the database if\n" +
			dsnVariable + " is set, and " + answers.File + ", which holds your answers to questions that code cannot\n" +
			"settle. On a terminal, the command asks those questions.\n" +
			"  oncebox design ./...\n" +
			"  oncebox design --check ./...     in CI: fails if code, database, answers and document disagree\n\n" +
			"The default folder is ./... .",
		RunE: func(command *cobra.Command, folders []string) error {
			if !slices.Contains([]design.Diagrams{"", design.SomeDiagrams, design.AllDiagrams, design.NoDiagrams}, design.Diagrams(flags.diagrams)) {
				return wrongUse("--diagrams %s: it is all, none or auto", flags.diagrams)
			}
			return newDesigner(command, flags, folders).run(command.Context())
		},
	}
	sessionFlags(command)
	set := command.Flags()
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
	set.BoolVar(&flags.force, "force", false, "overwrite files that this command has not written")
	command.MarkFlagsMutuallyExclusive("check", "questions", "code")
	return command
}
