package consumers

import (
	"errors"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
)

// linesFor writes actions as commands for the session's database and schema.
func linesFor(s *cli.Session) func(repair.Action) string {
	return func(action repair.Action) string {
		if dry, ok := action.(repair.DryRun); ok {
			return s.Here(repair.Line(dry.Of) + " --dry-run")
		}
		return s.Here(repair.Line(action))
	}
}

// inSession gives a refusal the session's commands, and its exit status. Other errors stay as they are.
func inSession(s *cli.Session, err error) error {
	refused, ok := errors.AsType[*repair.RefusedError](err)
	if !ok {
		return err
	}
	text := strings.Replace(err.Error(), refused.Error(), refused.Text(linesFor(s)), 1)
	if refused.Mistaken {
		return cli.WrongUse("%s", text)
	}
	return errors.New(text)
}
