package commands

import (
	"strings"

	"github.com/spf13/cobra"
)

// examples has one for each everyday command that has none of its own, by its path.
var examples = map[string][]string{
	"top":            {"top", "top --once --json"},
	"stuck":          {"stuck"},
	"doctor":         {"doctor", "doctor --source ./...   # also checks your code"},
	"console":        {"console", "console --allow redrive,resolve"},
	"consumers":      {"consumers", `consumers pause billing --why "wrong rates"`, `consumers resume billing --why "rates are fixed"`},
	"dead":           {"dead causes", "dead list --consumer billing --since 1d", `dead redrive --consumer billing --forecast runs --why "cause is fixed"`},
	"dead causes":    {"dead causes", "dead causes --consumer billing --since 12h"},
	"dead list":      {"dead list --consumer billing --since 1d", "dead list --holding   # those that later messages wait for"},
	"dead show":      {`dead show "$LETTER"`, `dead show "$LETTER" --payload`},
	"dead redrive":   {"dead redrive --consumer billing --forecast runs --dry-run", `dead redrive "$LETTER" --why "cause is fixed"`},
	"dead drop":      {`dead drop "$LETTER" --why "it was sent again"`},
	"deferred":       {"deferred list", `deferred retry --consumer billing --why "cause is fixed"`},
	"deferred list":  {"deferred list", "deferred list --consumer billing --limit 200"},
	"deferred retry": {`deferred retry --consumer billing --why "cause is fixed"`},
	"jobs":           {"jobs", `jobs run nightly --at 2026-01-02T02:30:00Z --why "cause is fixed"   # the run that has failed`},
	"jobs run":       {`jobs run nightly --at 2026-01-02T02:30:00Z --why "cause is fixed"   # the run that has failed`},

	"consumers pause":  {`consumers pause billing --why "wrong rates"`},
	"consumers resume": {`consumers resume billing --why "rates are fixed"`},
}

func addExamples(root *cobra.Command) {
	for path, lines := range examples {
		find(root, path).Example = "  oncebox " + strings.Join(lines, "\n  oncebox ")
	}
}

// rootHelp begins with the commands, in their groups. Below it, each command has cobra's help.
const rootHelp = `{{if .HasParent}}{{with (or .Long .Short)}}{{. | trimTrailingWhitespaces}}

{{end}}{{if or .Runnable .HasSubCommands}}{{.UsageString}}{{end}}{{else}}Usage: oncebox COMMAND [flags]
{{$all := .Commands}}{{range $group := .Groups}}
{{.Title}}{{range $all}}{{if and (eq .GroupID $group.ID) (or .IsAvailableCommand (eq .Name "help"))}}
  {{rpad .Name .NamePadding}} {{.Short}}{{end}}{{end}}
{{end}}
{{.Long}}
{{end}}`
