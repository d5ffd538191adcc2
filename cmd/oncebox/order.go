package main

import (
	"context"
	"os"
	"os/user"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
)

const operatorVariable = "ONCEBOX_OPERATOR"

// order holds who requests a change and why, for the audit trail.
type order struct {
	who, why string
	// dry requests a dry run.
	dry bool
}

// changes sets up a command that writes to the database. It adds --who, --why and --dry-run, which run must honour.
func changes(command *cobra.Command, run func(ctx context.Context, s *session, o order, args []string) error) *cobra.Command {
	sessionFlags(command)
	flags := command.Flags()
	flags.String("why", "", "reason for the change, for the audit trail (required except in a dry run)")
	flags.String("who", "", "your name, for the audit trail (default $"+operatorVariable+", or your login name)")
	flags.Bool("dry-run", false, "show what would be changed, and change nothing")
	command.RunE = func(command *cobra.Command, args []string) error {
		o, err := orderOf(command)
		if err != nil {
			return err
		}
		return inSession(command, connections, func(s *session) error { return run(command.Context(), s, o, args) })
	}
	return asksOne(command)
}

func orderOf(command *cobra.Command) (order, error) {
	flags := command.Flags()
	var o order
	o.why, _ = flags.GetString("why")
	o.who, _ = flags.GetString("who")
	o.dry, _ = flags.GetBool("dry-run")
	if o.who == "" {
		o.who = operator()
	}
	switch {
	case o.dry:
		return o, nil
	case o.why == "":
		return o, wrongUse("--why is missing: a change needs a reason, which the audit keeps")
	case o.who == "":
		return o, wrongUse("--who is missing, and $%s is not set", operatorVariable)
	}
	if err := (store.Order{Who: o.who, Why: o.why}).Validate(); err != nil {
		return o, wrongUse("--who or --why: %w", err)
	}
	return o, nil
}

// operator returns ONCEBOX_OPERATOR, or else the login name.
func operator() string {
	if name := os.Getenv(operatorVariable); name != "" {
		return name
	}
	if current, err := user.Current(); err == nil {
		return current.Username
	}
	return ""
}
