package main

import (
	"os"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/store/postgres"
)

// Releases are built without this file.
func init() {
	configure = func(config *postgres.Config) error {
		if os.Getenv(sealed.DefaultVariable) == "" {
			return nil
		}
		keys, err := sealed.FromEnvironment(sealed.DefaultVariable)
		config.Encryption = keys
		return err
	}
}
