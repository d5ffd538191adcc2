package main

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/dedup"
)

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
			"delivery metadata are not.\n\n"+
			"The field names are read from standard input, one per line:\n"+
			"  printf 'order_id\\ncreated_at\\n' | oncebox keys vet",
		dedup.VetName)
}

// refusedLine is a line of the input that was refused. It does not hold the line, which may be a key.
type refusedLine struct {
	Line int    `json:"line"`
	Why  string `json:"why"`
}

// vetting is a command that judges each line of its input.
func vetting(name, short, long string, judge func(line string) error) *cobra.Command {
	command := &cobra.Command{Use: name, Short: short, Long: short + ".\n\n" + long, Args: noArguments}
	jsonFlag(command)
	command.RunE = func(command *cobra.Command, _ []string) error {
		lines := bufio.NewScanner(command.InOrStdin())
		lines.Buffer(nil, dedup.MaxLongIDBytes+2)
		read, refused := 0, []refusedLine{}
		for lines.Scan() {
			read++
			if err := judge(strings.TrimRight(lines.Text(), "\r")); err != nil {
				refused = append(refused, refusedLine{read, err.Error()})
			}
		}
		switch {
		case errors.Is(lines.Err(), bufio.ErrTooLong):
			return fmt.Errorf("line %d is longer than %d bytes, and so no key", read+1, dedup.MaxLongIDBytes)
		case lines.Err() != nil:
			return fmt.Errorf("read standard input: %w", lines.Err())
		case read == 0:
			return errors.New("nothing on standard input")
		}
		rows := table{{"LINE", "WHY"}}
		for _, one := range refused {
			rows = append(rows, []any{one.Line, one.Why})
		}
		if len(refused) == 0 {
			return pageOf(command).print(refused, fmt.Sprintf("%d of %d are good", read, read))
		}
		if err := pageOf(command).print(refused, rows); err != nil {
			return err
		}
		return found("%d of %d are refused", len(refused), read)
	}
	return command
}
