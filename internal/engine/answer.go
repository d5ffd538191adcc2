package engine

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
)

// AnswerConfig says how answers are stored; see consumer.AnswerConfig.
type AnswerConfig struct {
	// Policy is KeepAnswer, KeepCode or KeepNothing.
	Policy string
	// MaxBytes limits the combined size of header and body.
	MaxBytes int
	// For is how long duplicates get header and body; zero means the retention.
	For time.Duration
	// Encryption may be nil.
	Encryption store.AEAD
}

// The policies for answers.
const (
	KeepAnswer  = "full"
	KeepCode    = "code"
	KeepNothing = "nothing"
)

// keep returns the form in which answer is stored.
func (c AnswerConfig) keep(answer store.Answer, claim dedup.ClaimID) (store.Answer, error) {
	switch size := AnswerBytes(answer); {
	case c.Policy == KeepNothing:
		return store.Answer{Omitted: store.OmittedByPolicy}, nil
	case c.Policy == KeepCode, answer.Omitted != "":
		return store.Answer{Code: answer.Code, Omitted: orPolicy(answer.Omitted), Digest: answer.Digest}, nil
	case size > c.MaxBytes:
		digest := sha256.Sum256(answer.Body)
		return store.Answer{Code: answer.Code, Omitted: store.OmittedSize, Digest: digest[:]}, nil
	case !seal.Encrypts(c.Encryption) || size == 0:
		return answer, nil
	}
	sealed, err := seal.Answer(c.Encryption, claim, answer.Header, answer.Body)
	if err != nil {
		return store.Answer{}, fmt.Errorf("answer: %w", err)
	}
	return store.Answer{Code: answer.Code, Body: sealed, Sealed: true}, nil
}

func orPolicy(omitted store.Omission) store.Omission {
	if omitted == "" {
		return store.OmittedByPolicy
	}
	return omitted
}

// AnswerBytes returns the size that [AnswerConfig].MaxBytes limits.
func AnswerBytes(answer store.Answer) int {
	size := len(answer.Body)
	for name, values := range answer.Header {
		for _, value := range values {
			size += len(name) + len(value)
		}
	}
	return size
}

// errNotReadable means that the key of a stored answer is unavailable.
var errNotReadable = errors.New("stored answer can't be decrypted: is the key that it was encrypted with still in the configuration?")

// read decrypts a stored answer. On error it still returns the unencrypted part.
func (c AnswerConfig) read(answer store.Answer, claim dedup.ClaimID) (store.Answer, error) {
	if !answer.Sealed {
		return answer, nil
	}
	header, body, err := seal.OpenAnswer(c.Encryption, claim, answer.Body)
	if err != nil {
		return store.Answer{Code: answer.Code, Omitted: store.OmittedKey}, errNotReadable
	}
	return store.Answer{Code: answer.Code, Header: header, Body: body}, nil
}
