package cli

import (
	"context"
	"os"
	"os/user"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/store"
)

// OperatorVariable holds the default of --who.
const OperatorVariable = "ONCEBOX_OPERATOR"

// Order holds who requests a change and why, for the audit trail.
type Order struct {
	Who, Why string
	// Dry requests a dry run.
	Dry bool
}

// Changes sets up a command that writes to the database, with the roles R of its store. It adds --who, --why and
// --dry-run, which run must honour.
func Changes[R any](command *cobra.Command, run func(ctx context.Context, s *Session, st R, o Order, args []string) error) *cobra.Command {
	SessionFlags(command)
	flags := command.Flags()
	flags.String("why", "", "reason for the change, for the audit trail (required except in a dry run)")
	flags.String("who", "", "your name, for the audit trail (default $"+OperatorVariable+", or your login name)")
	flags.Bool("dry-run", false, "show what would be changed, and change nothing")
	command.RunE = func(command *cobra.Command, args []string) error {
		o, err := orderOf(command)
		if err != nil {
			return err
		}
		return InSession(command, func(s *Session, st R) error { return run(command.Context(), s, st, o, args) })
	}
	return AsksOne(command)
}

func orderOf(command *cobra.Command) (Order, error) {
	flags := command.Flags()
	var o Order
	o.Why, _ = flags.GetString("why")
	o.Who, _ = flags.GetString("who")
	o.Dry, _ = flags.GetBool("dry-run")
	if o.Who == "" {
		o.Who = Operator()
	}
	switch {
	case o.Dry:
		return o, nil
	case o.Why == "":
		return o, WrongUse("--why is missing: a change needs a reason, which the audit keeps")
	case o.Who == "":
		return o, WrongUse("--who is missing, and $%s is not set", OperatorVariable)
	}
	if err := (store.Order{Who: o.Who, Why: o.Why}).Validate(); err != nil {
		return o, WrongUse("--who or --why: %w", err)
	}
	return o, nil
}

// Operator returns ONCEBOX_OPERATOR, or else the login name.
func Operator() string {
	if name := os.Getenv(OperatorVariable); name != "" {
		return name
	}
	if current, err := user.Current(); err == nil {
		return current.Username
	}
	return ""
}
