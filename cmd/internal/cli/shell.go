package cli

import (
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/migrations"
)

// Here adds this session's --database and --schema to a suggested command.
func (s *Session) Here(command string) string {
	if s.Database != "" {
		command += " --database " + s.Database
	}
	return CommandIn(s.Schema(), command)
}

// CommandIn adds --schema to a suggested command, unless the schema is the default.
func CommandIn(schema, command string) string {
	if schema == migrations.DefaultSchema || schema == "" {
		return command
	}
	return command + " --schema " + triage.Quoted(schema)
}
