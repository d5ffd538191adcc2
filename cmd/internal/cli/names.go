package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/typedkey"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Knows returns an error if the store has never seen a consumer or saga of this name. Call it when a result is empty:
// after a typo, "none" would suggest that all is well.
func (s *Session) Knows(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	watched := s.Roles().Watched
	if watched == nil {
		s.Note("check the name: this store lacks the role store.Watched, and so can't say which names there are")
		return nil
	}
	whole, err := watched.Overview(ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, one := range whole.Consumers {
		names = append(names, one.Name)
	}
	if len(names) == 0 || slices.Contains(names, name) {
		return nil
	}
	return WrongUse("no consumer or saga has this name; there are: %s", strings.Join(slices.Compact(names), ", "))
}

// Explain adds to ErrNoClaim why a lookup by key can miss an intent that was handled, since operators act on that.
func (k *KeyFlags) Explain(ctx context.Context, s *Session, args []string, err error) error {
	if len(args) > 0 || !errors.Is(err, store.ErrNoClaim) {
		return err
	}
	if unknown := s.Knows(ctx, k.consumer); unknown != nil {
		return unknown
	}
	return fmt.Errorf("%w; `oncebox story` searches every type of a service. Here, give --type, or in a cqrs group --group-type; "+
		"if the keys have a scope or a stable time, give --scope or --at", err)
}

// ByKeyOrID is the help text on identifying a claim.
const ByKeyOrID = "Pass the claim id, as shown in logs, or send the key on standard input:\n" +
	"  printf %%s 'order-1' | oncebox %s --consumer billing --type OrderPlaced\n" +
	"Leave --type out if the consumer has its own Key, as on a router."

// KeyFlags are what a claim id is made of, besides the key.
type KeyFlags struct {
	consumer, scope, at string
	typ, groupType      string
	shadow              bool
	flags               *pflag.FlagSet
}

// Add adds the flags to a command.
func (k *KeyFlags) Add(to *cobra.Command) {
	k.flags = to.Flags()
	to.Flags().StringVar(&k.consumer, "consumer", "", "name of the key's consumer (required with a key)")
	to.Flags().StringVar(&k.scope, "scope", dedup.Global, "scope of the key, such as its tenant")
	to.Flags().StringVar(&k.at, "at", "", "stable time of the key, as in 2026-01-02T15:04:05.678Z")
	to.Flags().BoolVar(&k.shadow, "shadow", false, "use the claim id of observe mode")
	to.Flags().StringVar(&k.typ, "type", "", "type of the message, if a service takes the key from that; --scope is then its tenant")
	to.Flags().StringVar(&k.groupType, "group-type", "", "name of the event, if a cqrs group handles it")
	to.MarkFlagsMutuallyExclusive("type", "group-type")
	to.MarkFlagsMutuallyExclusive("type", "at")
}

// Claim reads a key from standard input and returns its claim id.
func (k *KeyFlags) Claim(command *cobra.Command) (dedup.ClaimID, error) {
	key, err := k.Key(command)
	if err != nil {
		return dedup.ClaimID{}, err
	}
	return k.ClaimOf(key)
}

// Consumer returns --consumer.
func (k *KeyFlags) Consumer() string { return k.consumer }

// Key reads a key from standard input, with the scope and the time of the flags.
func (k *KeyFlags) Key(command *cobra.Command) (dedup.Key, error) {
	if IsTerminal(command.InOrStdin()) {
		PageOf(command).Note("type the key, and press Enter")
	}
	return ReadKey(command, k.scope, k.at)
}

// ClaimOf returns the claim id of a result of Key.
func (k *KeyFlags) ClaimOf(key dedup.Key) (_ dedup.ClaimID, err error) {
	switch {
	case k.groupType != "":
		if key, err = key.Canonical(); err != nil {
			return dedup.ClaimID{}, err
		}
		key = typedkey.InGroup(k.groupType, key)
	case k.typ != "" && k.flags.Changed("scope"):
		key = typedkey.OfTenant(key.Scope, k.typ, key.ID)
	case k.typ != "":
		key = typedkey.InService(k.typ, key.ID)
	}
	if k.shadow {
		return dedup.NewShadowClaimID(k.consumer, key)
	}
	return dedup.NewClaimID(k.consumer, key)
}

// ClaimOr is the claim that is named by its id, or else by its key on standard input.
func (k *KeyFlags) ClaimOr(command *cobra.Command, args []string) (dedup.ClaimID, error) {
	if len(args) == 0 {
		return k.Claim(command)
	}
	return ClaimNamed(args[0])
}

// ClaimNamed parses a claim ID. The error does not echo invalid input, which may be a key.
func ClaimNamed(text string) (dedup.ClaimID, error) {
	id, err := dedup.ParseClaimID(text)
	if err != nil {
		return id, WrongUse("the argument is not a claim id, which is a UUID; a key is never an argument: `%s | oncebox story` finds it, and `oncebox keys id` gives its claim id", triage.PrintKey)
	}
	return id, nil
}

// OneClaim accepts at most one argument. The error does not echo arguments, which may be keys.
func OneClaim(command *cobra.Command, args []string) error {
	if len(args) > 1 {
		return WrongUse("takes one claim id, or a key on standard input; see `%s --help`", command.CommandPath())
	}
	return nil
}

// ReadKey reads a key from standard input. at is its stable time as a flag has it, or empty.
func ReadKey(command *cobra.Command, scope, at string) (dedup.Key, error) {
	input := bufio.NewReader(io.LimitReader(inputOf(command), dedup.MaxLongIDBytes+2))
	line, err := input.ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return dedup.Key{}, fmt.Errorf("read key: %w", err)
	}
	rest, _ := input.Peek(input.Buffered()) // only what has arrived: a person who types a key does not end the input
	if len(bytes.TrimSpace(rest)) > 0 {
		PageOf(command).Note("standard input has more than one line: only the first is taken, as the key")
	}
	key := dedup.Key{Scope: scope, ID: strings.TrimRight(line, "\r\n")}
	if _, err := key.Canonical(); err != nil { // a user's name, and not yet its scope
		key.Scope = dedup.ScopeOf(scope)
	}
	if key.ID == "" {
		return dedup.Key{}, fmt.Errorf("no key on standard input; use: printf %%s 'order-1' | %s --consumer billing", command.CommandPath())
	}
	if at != "" {
		if key.At, err = time.Parse(time.RFC3339Nano, at); err != nil {
			return dedup.Key{}, errors.New("--at: not a time as in 2026-01-02T15:04:05.678Z")
		}
	}
	return key, nil
}
