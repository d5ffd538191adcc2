package sealed

import (
	"encoding/binary"
	"errors"
	"fmt"
)

var (
	// ErrUnknownKey means that content was sealed with a key that the keyset does not have, or
	// has disabled: it was removed too early, or this process has an older keyset than others.
	ErrUnknownKey = errors.New("sealed with a key that is not in the keyset; start this process with the newest keyset, and keep a key as long as what it has sealed")
	// ErrAltered means that content was changed, belongs to another row, or was never sealed.
	ErrAltered = errors.New("not sealed for this row, or changed since; look for who else writes to the store")
)

// Ciphertexts begin with a format byte and the key ID.
const prefixBytes = 5

// Encrypt encrypts content for the row whose ID is associatedData. The result is 45 bytes longer.
func (k *Keys) Encrypt(plaintext, associatedData []byte) ([]byte, error) {
	ciphertext, err := k.aead.Encrypt(plaintext, associatedData)
	if err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	return ciphertext, nil
}

// Decrypt decrypts content for the row whose ID is associatedData. Errors wrap [ErrUnknownKey] or [ErrAltered].
func (k *Keys) Decrypt(ciphertext, associatedData []byte) ([]byte, error) {
	plaintext, err := k.aead.Decrypt(ciphertext, associatedData)
	if err == nil {
		return plaintext, nil
	}
	if len(ciphertext) > prefixBytes && ciphertext[0] <= 1 {
		if id := binary.BigEndian.Uint32(ciphertext[1:]); !k.enabled[id] {
			return nil, fmt.Errorf("open: key %d: %w", id, ErrUnknownKey)
		}
	}
	return nil, fmt.Errorf("open: %w", ErrAltered)
}
