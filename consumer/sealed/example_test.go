package sealed_test

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/store/postgres"
)

// A store encrypts with the keyset that `oncebox keyset new` has printed.
func ExampleFromEnvironment() {
	open := func(pool *pgxpool.Pool) (*postgres.Store, error) {
		keys, err := sealed.FromEnvironment(sealed.DefaultVariable)
		if err != nil {
			return nil, err
		}
		return postgres.New(pool, postgres.Config{Encryption: keys})
	}
	_ = open
}

// Content decrypts only for its own row.
func ExampleNew() {
	keys, err := sealed.New()
	if err != nil {
		panic(err)
	}
	stored, err := keys.Encrypt([]byte("paid"), []byte("claim 1"))
	if err != nil {
		panic(err)
	}
	answer, err := keys.Decrypt(stored, []byte("claim 1"))
	if err != nil {
		panic(err)
	}
	fmt.Println(string(answer))
	_, err = keys.Decrypt(stored, []byte("claim 2"))
	fmt.Println("rejected for another claim:", errors.Is(err, sealed.ErrAltered))

	// Output:
	// paid
	// rejected for another claim: true
}
