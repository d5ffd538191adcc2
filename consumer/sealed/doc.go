// Package sealed encrypts the answers of handlers before they are stored: an HTTP response
// may hold personal data, and a store has backups, replicas and readers.
//
//	keys, err := sealed.FromEnvironment(sealed.DefaultVariable)
//
// `oncebox keyset new` prints a value for the variable. Each answer is encrypted (sealed) for its claim:
//
//	answer ──► Encrypt ──► store ──► Decrypt ──► answer
//	              ▲                     ▲
//	     primary key, claim id    the key that it names, same claim id
//
// # Key rotation
//
// A keyset already contains the next key, so all processes have it before it is used. `oncebox keyset rotate` prints
// a keyset with that key as the primary and a new next key. Older keys still decrypt their answers. Remove a key only
// when those are gone: one answer retention period after the last process stopped encrypting with it.
//
// # Guarantees
//
//   - An answer decrypts only if it is unmodified, and only for its own claim.
//   - One key can encrypt any number of answers.
//   - Errors and logs never contain a key, and formatting [Keys] shows only a count and a key ID.
//
// # Not guaranteed
//
//   - An answer's status code and length are not hidden. An attacker with write access to the store can
//     restore an older answer of the same claim.
//   - A process that has missed two rotations can't decrypt the others' new answers. It gets
//     [ErrUnknownKey], and the handler is not rerun.
package sealed
