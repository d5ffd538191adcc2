package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/dedup"
)

func keysCommand() *cobra.Command {
	keys := &cobra.Command{Use: "keys", Short: "Work with idempotency keys"}
	keys.AddCommand(assessCommand(), floodingCommand(), idCommand(), vetCommand())
	return keys
}

func idCommand() *cobra.Command {
	var of keyFlags
	id := &cobra.Command{
		Use:   "id",
		Short: "Compute the claim id of a key, which logs and tables show",
		Long: "Compute the claim id of a key, which logs and tables show.\n\n" +
			"The key is read as one line from standard input, to keep it out of the shell's history:\n" +
			"  printf 'order-1' | oncebox keys id --consumer billing",
		Args: noArguments,
		RunE: func(command *cobra.Command, _ []string) error {
			claim, err := of.claim(command)
			if err != nil {
				return err
			}
			return pageOf(command).print(map[string]dedup.ClaimID{"claim_id": claim}, claim)
		},
	}
	of.add(id)
	jsonFlag(id)
	return id
}

// keyFlags are what a claim id is made of, besides the key.
type keyFlags struct {
	consumer, scope, at string
	shadow              bool
}

func (k *keyFlags) add(to *cobra.Command) {
	to.Flags().StringVar(&k.consumer, "consumer", "", "name of the key's consumer (required with a key)")
	to.Flags().StringVar(&k.scope, "scope", dedup.Global, "scope of the key")
	to.Flags().StringVar(&k.at, "at", "", "stable time of the key, as in 2026-01-02T15:04:05.678Z")
	to.Flags().BoolVar(&k.shadow, "shadow", false, "use the claim id of observe mode")
}

// claim reads a key from standard input and returns its claim id.
func (k *keyFlags) claim(command *cobra.Command) (dedup.ClaimID, error) {
	key, err := readKey(command, k.scope, k.at)
	if err != nil {
		return dedup.ClaimID{}, err
	}
	if k.shadow {
		return dedup.NewShadowClaimID(k.consumer, key)
	}
	return dedup.NewClaimID(k.consumer, key)
}

// claimOr is the claim that is named by its id, or else by its key on standard input.
func (k *keyFlags) claimOr(command *cobra.Command, args []string) (dedup.ClaimID, error) {
	if len(args) == 0 {
		return k.claim(command)
	}
	return claimNamed(args[0])
}

// claimNamed parses a claim ID. The error does not echo invalid input, which may be a key.
func claimNamed(text string) (dedup.ClaimID, error) {
	id, err := dedup.ParseClaimID(text)
	if err != nil {
		return id, wrongUse("the argument is no claim id, which has the form of a UUID; a key is never an argument: `oncebox keys id` reads it from standard input")
	}
	return id, nil
}

// oneClaim accepts at most one argument. The error does not echo arguments, which may be keys.
func oneClaim(command *cobra.Command, args []string) error {
	if len(args) > 1 {
		return wrongUse("takes one claim id, or a key on standard input; see `%s --help`", command.CommandPath())
	}
	return nil
}

func readKey(command *cobra.Command, scope, at string) (dedup.Key, error) {
	line, err := bufio.NewReader(io.LimitReader(inputOf(command), dedup.MaxLongIDBytes+2)).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return dedup.Key{}, fmt.Errorf("read key: %w", err)
	}
	key := dedup.Key{Scope: scope, ID: strings.TrimRight(line, "\r\n")}
	if key.ID == "" {
		return dedup.Key{}, fmt.Errorf("no key on standard input; use: printf 'order-1' | %s --consumer billing", command.CommandPath())
	}
	if at != "" {
		if key.At, err = time.Parse(time.RFC3339Nano, at); err != nil {
			return dedup.Key{}, errors.New("--at: not a time as in 2026-01-02T15:04:05.678Z")
		}
	}
	return key, nil
}
