// Package sealed is for programs that store personal data. It has the keys that encrypt what oncebox stores: messages,
// sagas' data and the answers of handlers may hold personal data, and a store has backups, replicas and readers.
//
//	keys, err := sealed.FromEnvironment(sealed.DefaultVariable)
//	st, err := postgres.New(pool, postgres.Config{Encryption: keys})
//
// `oncebox keyset new` prints a value for the variable. Content is encrypted (sealed) for its row:
//
//	content ──► Encrypt ──► store ──► Decrypt ──► content
//	               ▲                     ▲
//	      primary key, row's ID    the key that it names, same ID
//
// The keyset's keys are XAES-256-GCM. Messages use AES-256-GCM, with a data key that each process replaces every minute.
// The data key is encrypted by the keyset and stored with each message, which grows by 115 bytes. Postgres can't compress
// ciphertext.
//
// # Key rotation
//
// A keyset already contains the next key, so all processes have it before it is used. `oncebox keyset rotate` prints
// a keyset with that key as the primary and a new next key. Older keys still decrypt what they have encrypted. Remove a
// key only when that is gone.
//
// # Guarantees
//
//   - Content decrypts only if it is unmodified, and only for its own row.
//   - One key can encrypt any number of rows.
//   - Errors and logs never contain a key, and formatting [Keys] shows only a count and a key ID.
//
// # Not guaranteed
//
//   - Lengths and an answer's status code are not hidden. An attacker with write access to the store can
//     restore older content of the same row, or write a row in clear.
//   - A process that has missed two rotations can't decrypt the others' new rows. It gets
//     [ErrUnknownKey], and the handler is not rerun.
//
// docs/security.md lists the columns that are in clear without encryption.
package sealed
