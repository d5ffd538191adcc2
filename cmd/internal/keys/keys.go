// Package keys has the commands for idempotency keys, and for the keys that encrypt stored answers. None takes a key as
// an argument, or repeats one in an error.
package keys

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/typedkey"
	"github.com/oncebox/oncebox/store"
)

// Command returns `oncebox keys`.
func Command() *cobra.Command {
	keys := &cobra.Command{Use: "keys", Short: "Work with idempotency keys"}
	keys.AddCommand(assessCommand(), floodingCommand(), idCommand(), vetCommand())
	return keys
}

func idCommand() *cobra.Command {
	var of cli.KeyFlags
	id := &cobra.Command{
		Use:   "id",
		Short: "Compute the claim id of a key, which logs and tables show",
		Long: "Compute the claim id of a key, which logs and tables show.\n\n" +
			"The key is read as one line from standard input, to keep it out of the shell's history:\n" +
			"  printf %s 'order-1' | oncebox keys id --consumer billing --type OrderPlaced\n" +
			"Leave --type out if the consumer has its own Key, as on a router.",
		Args: cli.NoArguments,
		RunE: func(command *cobra.Command, _ []string) error {
			claim, err := of.Claim(command)
			if err != nil {
				return err
			}
			return cli.PageOf(command).Print(map[string]dedup.ClaimID{"claim_id": claim}, claim)
		},
	}
	of.Add(id)
	cli.JSONFlag(id)
	return id
}

// scopeView is a scope that uses many new keys.
type scopeView struct {
	Consumer string `json:"consumer"`
	Scope    string `json:"scope"`
	Keys     int    `json:"keys_a_minute"`
}

func floodingCommand() *cobra.Command {
	var limit int
	command := &cobra.Command{
		Use: "flooding", Short: "List the scopes that use the most new keys", Args: cli.NoArguments,
		Long: "List the scopes that use the most new keys: tenants, users or accounts, as the consumer defines\n" +
			"them. The count is for each scope's latest active minute within the last hour. It covers leased\n" +
			"consumers with a NewKeys limit.",
	}
	command.Flags().IntVar(&limit, "limit", 20, "maximum number of scopes to list, up to 1000")
	return cli.Reads(command, func(ctx context.Context, s *cli.Session, st store.Watched, _ []string) error {
		if limit < 1 || limit > 1000 {
			return cli.WrongUse("--limit is from 1 to 1000")
		}
		busy, err := st.BusiestScopes(ctx, limit)
		if err != nil {
			return err
		}
		views, rows := []scopeView{}, cli.Table{{"CONSUMER", "SCOPE", "KEYS A MINUTE"}}
		for _, one := range busy {
			views = append(views, scopeView{one.Consumer, one.Scope, one.Keys})
			rows = append(rows, []any{one.Consumer, one.Scope, one.Keys})
		}
		return s.Print(views, rows)
	})
}

func assessCommand() *cobra.Command {
	return vetting("assess", "Check whether keys can be guessed; exit status 3 if any can",
		"Keys that clients choose, as in the header Idempotency-Key, reveal their stored answers if guessed.\n"+
			"Do not check internal business keys, which are meant to be predictable.\n\n"+
			"The keys are read from standard input, one per line, and never shown:\n"+
			"  oncebox keys assess < keys.txt",
		dedup.VetStrength)
}

func vetCommand() *cobra.Command {
	return vetting("vet", "Check for fields that vary between retries and can't be part of a key; exit status 3 if any do",
		"A key must be the same on every attempt of an intent. Timestamps, attempt counters and the broker's\n"+
			"delivery metadata are not. Only names are judged: one that may be a business date, such as created_at, passes.\n\n"+
			"The field names are read from standard input, one per line:\n"+
			"  printf 'order_id\\ntimestamp\\n' | oncebox keys vet",
		typedkey.VetName)
}

// refusedLine is a line of the input that was refused. It does not hold the line, which may be a key.
type refusedLine struct {
	Line int    `json:"line"`
	Why  string `json:"why"`
}

// anyLines splits at LF, CR LF and CR.
func anyLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	at := bytes.IndexAny(data, "\r\n")
	if at >= 0 && at+1 < len(data) && data[at] == '\r' && data[at+1] != '\n' {
		return at + 1, data[:at], nil
	}
	return bufio.ScanLines(data, atEOF)
}

// vetting is a command that judges each line of its input, without the blanks around it. It skips empty lines.
func vetting(name, short, long string, judge func(line string) error) *cobra.Command {
	command := &cobra.Command{Use: name, Short: short, Long: short + ".\n\n" + long, Args: cli.NoArguments}
	cli.JSONFlag(command)
	command.RunE = func(command *cobra.Command, _ []string) error {
		// A byte order mark selects UTF-16, as Windows writes it; other bytes pass unchanged.
		lines := bufio.NewScanner(transform.NewReader(command.InOrStdin(), unicode.BOMOverride(transform.Nop)))
		lines.Split(anyLines)
		lines.Buffer(nil, dedup.MaxLongIDBytes+2)
		number, read, refused := 0, 0, []refusedLine{}
		for lines.Scan() {
			number++
			line := strings.Trim(lines.Text(), " \t\ufeff\x1a")
			if line == "" {
				continue
			}
			read++
			if err := judge(line); err != nil {
				refused = append(refused, refusedLine{number, err.Error()})
			}
		}
		switch {
		case errors.Is(lines.Err(), bufio.ErrTooLong):
			return fmt.Errorf("line %d is longer than %d bytes, and so is not a key", number+1, dedup.MaxLongIDBytes)
		case lines.Err() != nil:
			return fmt.Errorf("read standard input: %w", lines.Err())
		case read == 0:
			return errors.New("nothing on standard input")
		}
		rows := cli.Table{{"LINE", "WHY"}}
		for _, one := range refused {
			rows = append(rows, []any{one.Line, one.Why})
		}
		if len(refused) == 0 {
			return cli.PageOf(command).Print(refused, fmt.Sprintf("%d of %s good", read, cli.Agreeing(read, "is", "are")))
		}
		if err := cli.PageOf(command).Print(refused, rows); err != nil {
			return err
		}
		return cli.Found("refused %d of %s", len(refused), cli.Counted(read, "key"))
	}
	return command
}
