package parked

import (
	"encoding/base64"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/internal/text/mask"
)

// The text of an error may quote a message. So it is masked for operators who have not asked for it, and sealed for a store that encrypts.
//
// Invariant: a sealed text is stored, so its format never changes.

// NoSaga is the text of store.ErrNoSaga.
const NoSaga = "no such instance of a saga"

// marks are oncebox's own words, by which a stored text is recognised wherever it has them. They stay readable.
var marks = []string{
	provider.ErrFinalError.Error(), MayHaveCommitted, strings.TrimSpace(Late), NoSaga,
	letter.ErrNeedless.Error(), letter.ErrAfterUndoing.Error(), letter.ErrRefusedAfterAll.Error(), letter.ErrSecondEvent.Error(),
	letter.ErrLateEvent.Error(), letter.ErrContradicts.Error(), letter.ErrSwept.Error(), letter.ErrOldCommand.Error(), letter.ErrOldEvent.Error(),
}

var (
	// ownStart is a beginning with a time or a name that is no data: of a job that asks for a delay, or of a copy for another consumer.
	ownStart   = regexp.MustCompile(`^(next try after [\d.a-zµ]+: |` + Foreign + `\S+ ?)`)
	ciphertext = regexp.MustCompile(`\n\[sealed ([A-Za-z0-9+/=]+)\]`)
	purpose    = []byte("error text")
)

// Masked returns the first line of a text with its data masked, and the marks of its other lines. unread is as in [Pattern].
// sources are what the text may quote, such as its message's payload. Their words are masked too.
func Masked(text string, unread bool, sources ...string) string {
	if IsRestored(text) {
		return text
	}
	own := ownStart.FindString(text)
	masked := own + mask.Without(mask.Line(text[len(own):], unread), sources...)
	for _, mark := range marks {
		if strings.Contains(text, mark) && !strings.Contains(masked, mark) {
			masked += "; " + mark
		}
	}
	return masked
}

// mostSealed bytes leave room in store.MaxReasonBytes for the masked text, and for the lines that a letter adds.
const mostSealed = 700

// Sealed returns a text as it is stored. If keys encrypt, that is the masked text, and a line with the first 700 bytes as ciphertext.
// If encrypting fails, only the masked text is kept.
func Sealed(keys seal.AEAD, text string, unread bool, sources ...string) string {
	if !seal.Encrypts(keys) || ciphertext.MatchString(text) && IsUnbooked(text) { // a parked record passes its stored reason on
		return text
	}
	masked := Masked(text, unread, sources...)
	if masked == text {
		return text
	}
	encrypted, err := keys.Encrypt([]byte(strings.ToValidUTF8(text[:min(len(text), mostSealed)], "")), purpose)
	if err != nil {
		return masked
	}
	return masked + "\n[sealed " + base64.StdEncoding.EncodeToString(encrypted) + "]"
}

// Opened is the inverse of [Sealed]. A text that the keys can't decrypt is returned as it is.
func Opened(keys seal.AEAD, stored string) string {
	at := ciphertext.FindStringSubmatchIndex(stored)
	if at == nil || keys == nil {
		return stored
	}
	encrypted, _ := base64.StdEncoding.DecodeString(stored[at[2]:at[3]]) // what is damaged does not decrypt
	text, err := keys.Decrypt(encrypted, purpose)
	if err != nil {
		return stored
	}
	return string(text) + stored[at[1]:]
}
