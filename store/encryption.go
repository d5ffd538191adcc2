package store

import "github.com/oncebox/oncebox/internal/seal"

// AEAD encrypts and decrypts what a store keeps. Package consumer/sealed provides one with key rotation. It is called
// for each answer and each change of a saga, and about once a minute for the key of messages, also while a transaction
// is open. It must be safe for concurrent use. Its errors are logged, and must show neither keys nor content.
type AEAD interface {
	// Encrypt returns plaintext encrypted, bound to associatedData.
	Encrypt(plaintext, associatedData []byte) ([]byte, error)
	// Decrypt reverses Encrypt; it fails with other associated data.
	Decrypt(ciphertext, associatedData []byte) ([]byte, error)
}

// DecryptOnly returns keys with which a store reads what is encrypted, and writes new content in clear. A message that
// was encrypted stays so when it is parked, edited or redriven. Use it to give all processes the keys before the first
// one encrypts, and to turn encryption off.
func DecryptOnly(keys AEAD) AEAD {
	if keys == nil {
		return nil
	}
	return seal.DecryptOnly{AEAD: keys}
}

// ErrUnreadable means that content is encrypted, and that this process lacks its key, or that it was altered. The
// content stays as it is, for a process that has the key.
var ErrUnreadable = seal.ErrUnreadable
