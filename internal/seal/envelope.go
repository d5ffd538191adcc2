package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"time"
)

// A relay opens 200,000 messages a second, and a keyset's key takes ten times as long to set up as to use. So messages
// are encrypted with a data key, which each carries encrypted by the keyset:
//
//	wrapped data key | AES-256-GCM: random nonce, ciphertext, tag | length of the wrapped key, 2 bytes
//
// The wrapped key comes first, since its first bytes name the keyset's key.

const (
	dataKeyBytes = 32
	// A data key is replaced after this long, and long before the 2^32 uses that random nonces allow.
	dataKeyLife = time.Minute
	dataKeyUses = 1 << 24
	// maxOpened bounds how many data keys are remembered.
	maxOpened = 1024
)

// ofDataKeys is the associated data of a wrapped key.
var ofDataKeys = []byte("oncebox data key 1")

// cached is keys with the data keys that they have made and opened.
type cached struct {
	AEAD

	making  sync.Mutex // guards the next four
	current cipher.AEAD
	wrapped []byte
	made    time.Time
	uses    int

	mu     sync.RWMutex
	opened map[string]cipher.AEAD // by wrapped key
}

// Cached returns keys that are asked once for many messages. It returns nil for nil.
func Cached(keys AEAD) AEAD {
	if keys == nil {
		return nil
	}
	return cacheOf(keys)
}

func cacheOf(keys AEAD) *cached {
	if is, ok := keys.(*cached); ok {
		return is
	}
	return &cached{AEAD: keys, opened: make(map[string]cipher.AEAD)}
}

func gcmOf(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// dataKey returns the key for one message.
func (c *cached) dataKey() (key cipher.AEAD, wrapped []byte, err error) {
	c.making.Lock()
	defer c.making.Unlock()
	if c.current == nil || c.uses >= dataKeyUses || time.Since(c.made) >= dataKeyLife {
		plain := make([]byte, dataKeyBytes)
		_, _ = rand.Read(plain) // never fails
		if key, err = gcmOf(plain); err == nil {
			wrapped, err = encrypt(c.AEAD, plain, ofDataKeys)
		}
		if err != nil {
			return nil, nil, err
		}
		c.current, c.wrapped, c.made, c.uses = key, wrapped, time.Now(), 0
	}
	c.uses++
	return c.current, c.wrapped, nil
}

func (c *cached) envelop(plain, row []byte) ([]byte, error) {
	key, wrapped, err := c.dataKey()
	if err != nil {
		return nil, err
	}
	size := len(wrapped)
	if size > math.MaxUint16 {
		return nil, fmt.Errorf("encrypt: the keys make %d bytes of %d, more than %d", size, dataKeyBytes, math.MaxUint16)
	}
	sealed := append(make([]byte, 0, size+len(plain)+key.Overhead()+2), wrapped...)
	return binary.BigEndian.AppendUint16(key.Seal(sealed, nil, plain, row), uint16(size)), nil
}

func (c *cached) open(sealed, row []byte) ([]byte, error) {
	end := len(sealed) - 2
	if end < 0 || int(binary.BigEndian.Uint16(sealed[end:])) > end {
		return nil, errAltered
	}
	size := binary.BigEndian.Uint16(sealed[end:])
	key, err := c.unwrap(sealed[:size])
	if err != nil {
		return nil, err
	}
	plain, err := key.Open(nil, nil, sealed[size:end], row)
	if err != nil {
		return nil, errAltered
	}
	return plain, nil
}

func (c *cached) unwrap(wrapped []byte) (cipher.AEAD, error) {
	c.mu.RLock()
	key := c.opened[string(wrapped)]
	c.mu.RUnlock()
	if key != nil {
		return key, nil
	}
	plain, err := decrypt(c.AEAD, wrapped, ofDataKeys)
	if err != nil {
		return nil, err
	}
	if key, err = gcmOf(plain); err != nil {
		return nil, errAltered
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.opened) >= maxOpened {
		clear(c.opened)
	}
	c.opened[string(wrapped)] = key
	return key, nil
}
