// Package examine has `oncebox doctor`.
package examine

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/doctor/source"
)

// Command returns the command. ofStore examines the database that the environment variable names, or the chosen one.
func Command(ofStore func(*cobra.Command) ([]doctor.Finding, error)) *cobra.Command {
	var folders []string
	command := &cobra.Command{
		Use:   "doctor [folder]...",
		Short: "Find problems and risks in settings, store, server and source",
		Long: "Find problems and risks, and show how to fix them. The doctor checks the settings that running\n" +
			"services report, the store and its server. With folders, as arguments or by --source, it also checks\n" +
			"their Go code, or only that if no database is set:\n" +
			"  oncebox doctor ./...\n\n" +
			"Exit status 3 if a finding has the severity wrong. Risky findings and advice do not affect it.",
		Args: onlyFolders,
		RunE: func(command *cobra.Command, named []string) error {
			folders := slices.Concat(folders, named)
			if len(folders) > 0 && cli.Chosen(command).Name != "" && !command.Flags().Changed("database") {
				return cli.WrongUse("--source looks into programs: name one --database with it, or unset $%s", cli.DatabasesVariable)
			}
			findings, err := source.Scan(folders...)
			if err != nil {
				return err
			}
			if len(folders) == 0 || os.Getenv(cli.Variable(command)) != "" || cli.Chosen(command).Name != "" {
				found, err := ofStore(command)
				if err != nil {
					return err
				}
				findings = append(found, findings...)
				doctor.Sort(findings)
			}
			return tellFindings(cli.PageOf(command), findings)
		},
	}
	cli.SessionFlags(command)
	command.Flags().StringSliceVar(&folders, "source", nil, "folders of Go code to check, as in ./...")
	return cli.AsksAll(command)
}

// onlyFolders accepts arguments that are folders. The error does not echo any other, which may be a database's address.
func onlyFolders(command *cobra.Command, args []string) error {
	for _, name := range args {
		if about, err := os.Stat(filepath.Clean(strings.TrimSuffix(name, "..."))); err != nil || !about.IsDir() {
			return cli.WrongUse("an argument is not a folder, as in ./...; see `%s --help`", command.CommandPath())
		}
	}
	return nil
}

// tellFindings prints the findings of a rule together, the worst first, and counts them as one.
func tellFindings(p cli.Page, findings []doctor.Finding) error {
	counts := make(map[doctor.Severity]int)
	var lines []any
	for i, one := range findings {
		if i == 0 || findings[i-1].Rule != one.Rule {
			counts[one.Severity]++
			lines = append(lines, fmt.Sprintf("%s: %s", strings.ToUpper(string(one.Severity)), one.Rule))
		}
		text := one.Found
		if one.Subject != "" {
			text = one.Subject + ": " + text
		}
		lines = append(lines, "  "+text)
		if i == len(findings)-1 || findings[i+1].Rule != one.Rule {
			lines = append(lines, "  Why it hurts: "+one.Hurts+".", "  What to do: "+one.Remedy+".", "")
		}
	}
	summary := fmt.Sprintf("%d wrong, %d risky, %d for advice", counts[doctor.Wrong], counts[doctor.Risky], counts[doctor.Advice])
	if len(findings) == 0 {
		findings, summary = []doctor.Finding{}, "nothing found"
	}
	if err := p.Print(findings, append(lines, summary)...); err != nil {
		return err
	}
	if wrong := counts[doctor.Wrong]; wrong > 0 {
		return cli.Found("something is wrong: %s", cli.Counted(wrong, "finding"))
	}
	return nil
}
