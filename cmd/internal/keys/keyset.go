package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/store"
)

// KeysetCommand returns `oncebox keyset`.
func KeysetCommand() *cobra.Command {
	set := &cobra.Command{Use: "keyset", Short: "Create and rotate the keys that encrypt what is stored"}
	set.AddCommand(newKeysetCommand(), rotateCommand())
	return set
}

func newKeysetCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "new",
		Short: "Print a new keyset for " + sealed.DefaultVariable,
		Long: "Print a new keyset for " + sealed.DefaultVariable + ".\n\n" +
			"The keyset is a secret: pipe it to your secret store, not to a terminal or a log. It cannot decrypt\n" +
			"what another keyset has encrypted. To change keys, use `oncebox keyset rotate`.",
		Args: noKeyset,
		RunE: func(command *cobra.Command, _ []string) error {
			return printKeys(command, sealed.New)
		},
	}
}

func rotateCommand() *cobra.Command {
	var variable string
	var keep int
	var force bool
	rotate := &cobra.Command{
		Use:   "rotate",
		Short: "Print the current keyset, rotated to its next encryption key",
		Long: "Print the current keyset, rotated to its next encryption key, with a new key for the rotation after\n" +
			"that.\n\n" +
			"Older keys stay in the keyset to decrypt what is stored. The command only reads the environment\n" +
			"variable: set it to the output, and restart every process that uses it. A rolling restart is safe.\n\n" +
			"--keep drops older keys. It first looks in the database, and refuses to drop\n" +
			"a key that messages, dead letters, sagas or stored answers still need. It also refuses without a database.",
		Args: noKeyset,
		RunE: func(command *cobra.Command, _ []string) error {
			keys, err := sealed.FromEnvironment(variable)
			if err != nil {
				return err
			}
			return printKeys(command, func() (*sealed.Keys, error) {
				rotated, err := keys.Rotate()
				if err != nil || !command.Flags().Changed("keep") {
					return rotated, err
				}
				kept, err := rotated.Keep(keep)
				if err != nil || force {
					return kept, err
				}
				if err = refuseLoss(command, keys, kept); err == nil && keep == 0 {
					err = errors.New("--keep 0 drops the key that running processes encrypt with: rotate twice with --keep 1, or stop them all and add --force")
				}
				return kept, err
			})
		},
	}
	rotate.Flags().StringVar(&variable, "variable", sealed.DefaultVariable, "name of the environment variable that holds the keyset")
	rotate.Flags().IntVar(&keep, "keep", 0, "number of former encryption keys to keep (default all)")
	rotate.Flags().BoolVar(&force, "force", false, "drop keys even if what they have encrypted becomes unreadable")
	cli.SchemaFlag(rotate)
	return rotate
}

// Store is what `keyset rotate --keep` asks.
type Store interface {
	// Ciphertexts counts the encrypted rows that would be lost with their keys.
	Ciphertexts(ctx context.Context) ([]Ciphertexts, error)
}

// Ciphertexts are rows of one kind and one key.
type Ciphertexts struct {
	// What is their kind, in the plural. Start is the five bytes with which each begins.
	What  string
	Start []byte
	Count int64
}

// keyBytes is how many bytes at the start of a ciphertext name its key.
const keyBytes = 5

// Count is [Store].Ciphertexts for a store that shows them one by one.
func Count(ctx context.Context, each func(context.Context, func(what string, ciphertext []byte)) error) (all []Ciphertexts, err error) {
	err = each(ctx, func(what string, ciphertext []byte) {
		start := ciphertext[:min(keyBytes, len(ciphertext))]
		at := slices.IndexFunc(all, func(one Ciphertexts) bool { return one.What == what && bytes.Equal(one.Start, start) })
		if at < 0 {
			at, all = len(all), append(all, Ciphertexts{What: what, Start: bytes.Clone(start)})
		}
		all[at].Count++
	})
	return all, err
}

// refuseLoss returns an error if the store has rows that the keys before could decrypt, and those kept can't. So it does if it can't ask the store.
func refuseLoss(command *cobra.Command, before, kept *sealed.Keys) error {
	stored, err := ciphertexts(command)
	if err != nil {
		return fmt.Errorf("can't check whether a key that --keep drops is still needed; --force goes on without: %w", err)
	}
	var lost []string
	for _, some := range stored {
		if knows(before, some.Start) && !knows(kept, some.Start) {
			lost = append(lost, fmt.Sprintf("%s: %d", some.What, some.Count))
		}
	}
	if len(lost) > 0 {
		return fmt.Errorf("--keep would drop keys that are still needed (%s); keep more, or add --force to lose these", strings.Join(lost, ", "))
	}
	return nil
}

// ciphertexts asks the database, and each of those that are listed.
func ciphertexts(command *cobra.Command) (all []Ciphertexts, err error) {
	ask := func(_ *cli.Session, st Store) error {
		some, err := st.Ciphertexts(command.Context())
		all = append(all, some...)
		return err
	}
	listed, err := cli.Listed(command)
	if err == nil && (listed == nil || os.Getenv(cli.Variable(command)) != "") {
		err = cli.InSession(command, ask)
	}
	for _, one := range listed {
		err = errors.Join(err, cli.InSession(cli.On(command.Context(), command, one), ask))
	}
	return all, err
}

// knows reports whether keys have the one that a ciphertext names in its first bytes.
func knows(keys *sealed.Keys, start []byte) bool {
	_, err := keys.Decrypt(append(slices.Clone(start), 0), nil)
	return !errors.Is(err, sealed.ErrUnknownKey)
}

// noKeyset rejects arguments. Unlike cobra, it does not echo them: they may be a keyset.
func noKeyset(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return errors.New("takes no arguments; `oncebox keyset rotate` reads the keyset from the environment")
	}
	return nil
}

func printKeys(command *cobra.Command, keys func() (*sealed.Keys, error)) error {
	made, err := keys()
	if err != nil {
		return err
	}
	text, err := made.Reveal()
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(command.OutOrStdout(), text)
	return err
}

// OfEnvironment returns the keys with which commands open what is encrypted. They encrypt only what was so before. The
// variable is read when it is first needed, and errors name it.
func OfEnvironment() store.AEAD {
	return store.DecryptOnly(lazyKeys(sync.OnceValues(func() (*sealed.Keys, error) {
		if os.Getenv(sealed.DefaultVariable) == "" {
			return nil, errors.New(sealed.DefaultVariable + " is not set; put the services' keyset there")
		}
		return sealed.FromEnvironment(sealed.DefaultVariable)
	})))
}

type lazyKeys func() (*sealed.Keys, error)

func (load lazyKeys) Encrypt(plaintext, associatedData []byte) ([]byte, error) {
	keys, err := load()
	if err != nil {
		return nil, err
	}
	return keys.Encrypt(plaintext, associatedData)
}

func (load lazyKeys) Decrypt(ciphertext, associatedData []byte) ([]byte, error) {
	keys, err := load()
	if err != nil {
		return nil, err
	}
	plaintext, err := keys.Decrypt(ciphertext, associatedData)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", sealed.DefaultVariable, err)
	}
	return plaintext, nil
}
