package files

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// sweep is the clean-up as a CronJob of Kubernetes.
func sweep(plan design.Plan) File {
	intro := "Clean-up every hour, for systems in which no process runs a consumer.Sweeper."
	if plan.Sweeps.Is == "sweeper" {
		intro += " This system runs one, so you need this job only if you remove it."
	}
	return File{
		Name: "sweep.yaml", Language: "yaml", Summary: "A clean-up job, for use if no process runs a sweeper.",
		Content: comment("#", intro) + strings.ReplaceAll(text("templates/sweep.yaml"), "SYSTEM", hostName(plan.System.Or("shop"))),
	}
}

// referenceSweep is the clean-up for systems without oncebox.
func referenceSweep(plan design.Plan) File {
	return File{Name: "sweep.sql", Language: "sql", Summary: "Deletes expired rows.", Content: text("reference/sweep-" + dialect(plan) + ".sql")}
}

// hostName makes a part of a name that Kubernetes accepts: small letters, digits and dashes.
func hostName(text string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	name := strings.Join(words, "-")
	const room = 50 // of 63
	if name = strings.Trim(name[:min(len(name), room)], "-"); name == "" {
		return "shop"
	}
	return name
}
