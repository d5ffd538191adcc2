package sealed

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/tink-crypto/tink-go/v2/aead"
	"github.com/tink-crypto/tink-go/v2/insecurecleartextkeyset"
	"github.com/tink-crypto/tink-go/v2/keyset"
	"github.com/tink-crypto/tink-go/v2/tink"
)

// maxTextBytes limits the size of an encoded keyset. It allows more than two hundred keys.
const maxTextBytes = 64 << 10

var errUnfit = errors.New("not a keyset in clear with a primary key that is enabled, and with keys for AEAD only; `oncebox keyset new` makes one that is")

// Keys is a keyset that encrypts with its primary key and decrypts with any enabled key. Create it with [New],
// [Parse] or [FromEnvironment]. It is immutable and safe for concurrent use. Formatting it never reveals a key.
type Keys struct {
	handle  *keyset.Handle
	aead    tink.AEAD
	primary uint32
	old     []uint32 // those before it, in order
	next    uint32   // the newest one after it; 0 for none
	enabled map[uint32]bool
}

// New generates a keyset of two keys: the primary, and the one that replaces it at the first rotation.
func New() (*Keys, error) {
	manager := keyset.NewManager()
	id, err := addKey(manager)
	if err == nil {
		err = manager.SetPrimary(id)
	}
	if err != nil {
		return nil, fmt.Errorf("make a keyset: %w", err)
	}
	return withNextKey(manager)
}

// Rotate returns a copy of k with the next key as its primary and a new next key. Processes that still use
// k can decrypt what the new primary encrypts. If k has no next key, as with keysets from Tink's tools,
// Rotate only adds one.
func (k *Keys) Rotate() (*Keys, error) {
	manager := keyset.NewManagerFromHandle(k.handle)
	if k.next != 0 {
		if err := manager.SetPrimary(k.next); err != nil {
			return nil, fmt.Errorf("rotate keyset: %w", err)
		}
	}
	return withNextKey(manager)
}

// Keep returns a copy of k that retains at most old former primary keys, the newest ones. It can't decrypt
// what was encrypted with the removed keys.
func (k *Keys) Keep(old int) (*Keys, error) {
	if old < 0 {
		return nil, fmt.Errorf("keep keys: %d is negative", old)
	}
	manager := keyset.NewManagerFromHandle(k.handle)
	for _, id := range k.old[:max(0, len(k.old)-old)] {
		if err := manager.Delete(id); err != nil {
			return nil, fmt.Errorf("drop key %d: %w", id, err)
		}
	}
	return finish(manager)
}

func withNextKey(manager *keyset.Manager) (*Keys, error) {
	if _, err := addKey(manager); err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	return finish(manager)
}

// addKey adds a key with 192-bit nonces. With the usual 96 bits it would have to be retired after 2^32 uses.
func addKey(manager *keyset.Manager) (uint32, error) {
	return manager.Add(aead.XAES256GCM192BitNonceKeyTemplate())
}

func finish(manager *keyset.Manager) (*Keys, error) {
	handle, err := manager.Handle()
	if err != nil {
		return nil, fmt.Errorf("make a keyset: %w", err)
	}
	return fromHandle(handle)
}

// Parse reads what [Keys.Reveal] wrote, or the plain JSON of Tink's own tools. Its errors
// show nothing of the text.
func Parse(text string) (*Keys, error) {
	if len(text) > maxTextBytes {
		return nil, fmt.Errorf("keyset has %d bytes, more than %d", len(text), maxTextBytes)
	}
	plain := []byte(strings.TrimSpace(text))
	if decoded, err := base64.StdEncoding.DecodeString(string(plain)); err == nil {
		plain = decoded
	}
	if !json.Valid(plain) {
		return nil, errors.New("not a whole keyset; put there all that `oncebox keyset new` or `oncebox keyset rotate` printed")
	}
	// Invariant: Tink's errors are dropped, since they may quote what they could not read.
	handle, err := insecurecleartextkeyset.Read(keyset.NewJSONReader(bytes.NewReader(plain)))
	if err != nil {
		return nil, errUnfit
	}
	return fromHandle(handle)
}

func fromHandle(handle *keyset.Handle) (*Keys, error) {
	primary, err := handle.Primary()
	if err != nil {
		return nil, errUnfit
	}
	keys := &Keys{handle: handle, primary: primary.KeyID(), enabled: make(map[uint32]bool)}
	for i := range handle.Len() {
		key, err := handle.Entry(i)
		if err != nil {
			return nil, errUnfit
		}
		switch seen := keys.enabled[keys.primary]; {
		case !seen && key.KeyID() != keys.primary:
			keys.old = append(keys.old, key.KeyID())
		case seen && key.KeyStatus() == keyset.Enabled:
			keys.next = key.KeyID()
		}
		if key.KeyStatus() != keyset.Enabled {
			continue
		}
		if _, named := key.Key().IDRequirement(); !named {
			return nil, fmt.Errorf("key %d is raw: what it seals does not name it; make it with Tink's own prefix", key.KeyID())
		}
		keys.enabled[key.KeyID()] = true
	}
	if keys.aead, err = aead.New(handle); err != nil {
		return nil, errUnfit
	}
	return keys, nil
}

// Reveal encodes the keyset, with its keys unencrypted, as one line. Use it only for the environment variable.
func (k *Keys) Reveal() (string, error) {
	var plain bytes.Buffer
	if err := insecurecleartextkeyset.Write(k.handle, keyset.NewJSONWriter(&plain)); err != nil {
		return "", fmt.Errorf("write keyset: %w", err)
	}
	// JSON would have to be quoted, differently in a shell, a dotenv file and YAML.
	text := base64.StdEncoding.EncodeToString(plain.Bytes())
	if len(text) > maxTextBytes {
		return "", fmt.Errorf("keyset has %d bytes, more than %d; drop keys that are no longer needed (`oncebox keyset rotate --keep`)", len(text), maxTextBytes)
	}
	return text, nil
}

// String returns the number of enabled keys and the ID of the primary key.
func (k Keys) String() string { return fmt.Sprintf("keys:%d,primary:%d", len(k.enabled), k.primary) }

// Format prints [Keys.String] for every verb.
func (k Keys) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(k.String())) }

// LogValue returns [Keys.String] for slog.
func (k Keys) LogValue() slog.Value { return slog.StringValue(k.String()) }
