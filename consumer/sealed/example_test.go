package sealed_test

import (
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/consumer/sealed"
)

// An answer decrypts only for its own claim. A service loads its keys with FromEnvironment and sets them as
// consumer.AnswerConfig.Encryption.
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
