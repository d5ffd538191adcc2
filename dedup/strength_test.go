package dedup_test

import (
	"encoding/base32"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/extent"
)

func TestVetStrength_RefusesWhatCanBeGuessed(t *testing.T) {
	t.Parallel()
	for id, fault := range map[string]string{
		"":                         "too short",
		"12345":                    "too short",
		"V1StGXR8_Z5jdHi6B-my":     "too short", // a NanoID without its last character
		"507f1f77bcf86cd799439011": "too short", // time, machine and a counter
		strings.Repeat("8e", 128):  "has 256 bytes",

		"1734426000000":                                    "date or time",
		"user-4711-1734426000000":                          "date or time",
		"2026-12-17T10:00:00.123456789+01:00":              "date or time",
		"20261217100000_4711_000017":                       "date or time",
		"jane.doe@example.com-17":                          "e-mail address",
		"order-12345-customer-67890-payment-4711-refund-1": "common words",
		"customer_4711_order_998877_charge":                "common words",
		"order-507f1f77bcf86cd799439011":                   "common words",

		strings.Repeat("a", 32):                "repeats itself",
		strings.Repeat("ab", 16):               "repeats itself",
		strings.Repeat("deadbeef", 4):          "repeats itself",
		"secretsecretsecretsecret":             "repeats itself",
		"0123456789abcdef0123456789abcdef":     "counts",
		"12345678901234567890123456789012":     "counts",
		"zyxwvutsrqponmlkjihgfedcba":           "counts",
		"00000000000000000000000000918273":     "counts",
		"00000000-0000-4000-8000-000000918273": "counts",
		"11111111-2222-4333-8444-555555555555": "counts",

		"00000000-0000-0000-0000-000000000000":       "UUID of version 0",
		"6ba7b810-9dad-11d1-80b4-00c04fd430c8":       "UUID of version 1",
		"2ED6657D-E927-568B-95E1-2665A8AEA6A2":       "UUID of version 5",
		"order_2ed6657d-e927-568b-95e1-2665a8aea6a2": "UUID of version 5",

		"all the words of a long sentence": "holds a space",
		"schlüssel-8e03978e40d543e2bc9368": "another character",
	} {
		err := dedup.VetStrength(id)
		require.ErrorContains(t, err, fault, "%q", id)
		require.ErrorIs(t, err, dedup.ErrInvalidKey)
		var wrong *dedup.KeyError
		require.ErrorAs(t, err, &wrong)
		require.Equal(t, "ID", wrong.Field)
		if len(id) > 8 {
			require.NotContains(t, err.Error(), id[:8])
		}
	}
}

// randomKeys are the ways in which clients make keys, from random bytes.
var randomKeys = map[string]func(random [32]byte) string{
	"UUIDv4": func(random [32]byte) string { return uuid(4, random) },
	"UUIDv7": func(random [32]byte) string { return uuid(7, withTime(random)) },
	"ULID": func(random [32]byte) string {
		// 128 bits in 26 characters: two zero bits come first.
		var padded [20]byte
		timed := withTime(random)
		copy(padded[4:], timed[:16])
		return base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").EncodeToString(padded[:])[6:]
	},
	"NanoID": func(random [32]byte) string {
		id := make([]byte, 21)
		for i := range id {
			id[i] = "useandom-26T198340PX75pxJACKVERYMINDBUSHWOLF_GQZbfghjklqvwyzrict"[random[i]%64]
		}
		return string(id)
	},
	"Hex":       func(random [32]byte) string { return hex.EncodeToString(random[:16]) },
	"Base64":    func(random [32]byte) string { return base64.StdEncoding.EncodeToString(random[:16]) },
	"Base64URL": func(random [32]byte) string { return base64.RawURLEncoding.EncodeToString(random[:16]) },
}

// withTime puts a time from 2024 to 2040 into the first 48 bits.
func withTime(random [32]byte) [32]byte {
	const from, years = 1_704_067_200_000, 16
	ms := from + binary.BigEndian.Uint64(random[24:])%(years*365*24*uint64(time.Hour/time.Millisecond))
	binary.BigEndian.PutUint64(random[24:], ms)
	copy(random[:6], random[26:])
	return random
}

func uuid(version byte, random [32]byte) string {
	random[6] = random[6]&0x0f | version<<4
	random[8] = random[8]&0x3f | 0x80
	text := hex.EncodeToString(random[:16])
	return strings.Join([]string{text[:8], text[8:12], text[12:16], text[16:20], text[20:]}, "-")
}

// How seldom a random key is refused is computed beside foreseen, and is too seldom to be seen
// here. This finds what would refuse one in thousands.
func TestVetStrength_PassesRandomKeys(t *testing.T) {
	t.Parallel()
	const tries = 3_000
	for name, key := range randomKeys {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var seed, random [32]byte
			binary.BigEndian.PutUint64(seed[:], extent.Seed(t))
			source := rand.NewChaCha8(seed)
			for range tries {
				_, _ = source.Read(random[:])
				id := key(random)
				if err := dedup.VetStrength(id); err != nil {
					t.Fatalf("%s, seed %x: %v", id, seed[:8], err)
				}
			}
		})
	}
}

func TestVetStrength_PassesRandomKeysWithAPrefixOrInQuotes(t *testing.T) {
	t.Parallel()
	for name, key := range randomKeys {
		id := key([32]byte([]byte("\x9f\x1c\xe0\x42\x7b\xd8\x35\xa6\x0e\xf3\x58\x91\xcd\x24\x6a\xb7\x13\x8e\xfa\x60\x2d\xc5\x79\x04\xbb\x56\xe1\x3f\x98\x4c\xd2\x07")))
		for _, whole := range []string{id, `"` + id + `"`, "order-" + id, "pay_" + id, "2026-12-17-" + id, "customer:" + id + ":1"} {
			require.NoError(t, dedup.VetStrength(whole), "%s: %s", name, whole)
		}
	}
}
