package repair

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/internal/reach/loopback"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// ConsoleCommand returns `oncebox console`.
func ConsoleCommand() *cobra.Command {
	var port uint16
	var allowed []string
	var who string
	command := &cobra.Command{
		Use: "console", Short: "Serve the web console on this machine", Args: cli.NoArguments,
		Long: "Serve the web console on 127.0.0.1, until Ctrl-C.\n\n" +
			"It prints a link that works once, in one browser. From another machine, forward the port with ssh -L.\n" +
			"Without --allow, the console is read-only and needs only a read-only role.",
	}
	known := []string{"all"}
	for _, action := range console.Actions() {
		known = append(known, string(action))
	}
	cli.SchemaFlag(command)
	cli.MessageBytesFlag(command)
	command.Flags().Uint16Var(&port, "port", 0, "port to listen on (default: a free one)")
	command.Flags().StringSliceVar(&allowed, "allow", nil, "actions to allow, separated by commas: "+strings.Join(known, ", "))
	command.Flags().StringVar(&who, "who", "", "your name, for the audit trail (default $"+cli.OperatorVariable+", or your login name)")
	command.RunE = func(command *cobra.Command, _ []string) error {
		if slices.ContainsFunc(allowed, func(one string) bool { return !slices.Contains(known, one) }) {
			return cli.WrongUse("--allow takes %s", strings.Join(known, ", "))
		}
		if who = cmp.Or(who, cli.Operator()); len(allowed) > 0 && (store.Order{Who: who, Why: who}).Validate() != nil {
			return cli.WrongUse("--allow needs --who or $%s, of 1 to 255 bytes", cli.OperatorVariable)
		}
		return cli.InSession(command, func(s *cli.Session, st console.Roles) error {
			return serveConsole(command, s, st, port, who, allowed)
		})
	}
	return cli.AsksOne(command)
}

func serveConsole(command *cobra.Command, s *cli.Session, st console.Roles, port uint16, who string, allowed []string) error {
	withhold := func(_ []string, attr slog.Attr) slog.Attr {
		if err, is := attr.Value.Any().(error); is && s.Database != "" {
			return slog.Any(attr.Key, cli.Chosen(command).Withhold(err))
		} else if is {
			return slog.Any(attr.Key, cli.Withheld(st, err))
		}
		return attr
	}
	pages, err := console.NewFor(named(s, st), console.Config{
		Name: s.Name(),
		Who:  func(*http.Request) string { return who },
		May: func(_ string, action console.Action) bool {
			return slices.Contains(allowed, "all") || slices.Contains(allowed, string(action))
		},
		Logger: slog.New(slog.NewTextHandler(command.ErrOrStderr(), &slog.HandlerOptions{ReplaceAttr: withhold})),
	})
	if err != nil {
		return err
	}
	defer pages.Close()
	return loopback.Serve(command.Context(), port, pages, func(link string) error {
		if len(allowed) == 0 {
			s.Note("the console is read-only; see --allow")
		}
		s.Note("open this link, which works once; Ctrl-C ends the console")
		_, err := fmt.Fprintln(command.OutOrStdout(), link)
		return err
	})
}

// named returns a store whose commands name its database, when that is one of several.
func named(s *cli.Session, st console.Roles) console.Roles {
	found := *s.Roles()
	if s.Database != "" && found.Advising != nil {
		found.Advising = namedAdvice{found.Advising, s.Database}
	}
	return struct {
		console.Roles
		roles.Carrier
	}{st, roles.Carry(&found)}
}

// namedAdvice adds the database to each command.
type namedAdvice struct {
	store.Advising
	database string
}

func (n namedAdvice) Command(arguments ...string) string {
	return n.Advising.Command(slices.Concat(arguments, []string{"--database", n.database})...)
}
