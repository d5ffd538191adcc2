package keys

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/store"
)

// KeysetCommand returns `oncebox keyset`.
func KeysetCommand() *cobra.Command {
	set := &cobra.Command{Use: "keyset", Short: "Create and rotate the keys that encrypt stored answers"}
	set.AddCommand(newKeysetCommand(), rotateCommand())
	return set
}

func newKeysetCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "new",
		Short: "Print a new keyset for " + sealed.DefaultVariable,
		Long: "Print a new keyset for " + sealed.DefaultVariable + ".\n\n" +
			"The keyset is a secret: pipe it to your secret store, not to a terminal or a log. It cannot decrypt\n" +
			"answers that another keyset encrypted. To change keys, use `oncebox keyset rotate`.",
		Args: noKeyset,
		RunE: func(command *cobra.Command, _ []string) error {
			return printKeys(command, sealed.New)
		},
	}
}

func rotateCommand() *cobra.Command {
	var variable string
	var keep int
	rotate := &cobra.Command{
		Use:   "rotate",
		Short: "Print the current keyset, rotated to its next encryption key",
		Long: "Print the current keyset, rotated to its next encryption key, with a new key for the rotation after\n" +
			"that.\n\n" +
			"Older keys stay in the keyset to decrypt existing answers. The command only reads the environment\n" +
			"variable: set it to the output, and restart every process that uses it. A rolling restart is safe.",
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
				return rotated.Keep(keep)
			})
		},
	}
	rotate.Flags().StringVar(&variable, "variable", sealed.DefaultVariable, "name of the environment variable that holds the keyset")
	rotate.Flags().IntVar(&keep, "keep", 0, "number of former encryption keys to keep (default all)")
	return rotate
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
