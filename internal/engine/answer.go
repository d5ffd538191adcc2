//go:build ignore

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

// DefaultAnswerBytes bounds a stored answer.
const DefaultAnswerBytes = 1 << 20

// AEAD encrypts and decrypts stored answers, with the claim ID as associated data. Package consumer/sealed
// provides an implementation with key rotation.
type AEAD store.AEAD

// AnswerPolicy selects how much of an answer is stored for replay to duplicates.
type AnswerPolicy string

// The policies for answers. The zero AnswerPolicy means KeepAnswer.
const (
	// KeepAnswer keeps code, header and body.
	KeepAnswer AnswerPolicy = "full"
	// KeepCode keeps the code only.
	KeepCode AnswerPolicy = "code"
	// KeepNothing records only that the intent has ended.
	KeepNothing AnswerPolicy = "nothing"
)

// AnswerConfig configures how answers are stored.
type AnswerConfig struct {
	// Policy is KeepAnswer, KeepCode or KeepNothing. Defaults to KeepAnswer.
	Policy AnswerPolicy
	// MaxBytes limits the combined size of header and body. For a larger answer, only the code and a digest
	// of the body are stored; the intent still completes. Defaults to 1 MiB, or to the store's limit if that is less.
	MaxBytes int
	// For is how long duplicates get header and body. Defaults to the retention; it can't exceed
	// it.
	For time.Duration
	// Encryption encrypts header and body. Defaults to that of the store, if it has any.
	Encryption AEAD
}

// KeepsAnswers reports whether duplicates receive the handler's full answer.
func (l *Leased) KeepsAnswers() bool { return l.config.Answers.Policy == KeepAnswer }

// keeps refuses answers that the store could not hold.
func (c AnswerConfig) keeps(bounds store.Bounds) error {
	if bounds.ValueBytes > 0 && c.MaxBytes > bounds.ValueBytes {
		return fmt.Errorf("Answers.MaxBytes: %d is more than %d, the store's limit", c.MaxBytes, bounds.ValueBytes)
	}
	return nil
}

// MaxAnswerBytes returns the size of the largest answer that is kept: [AnswerConfig].MaxBytes, or its default.
func (l *Leased) MaxAnswerBytes() int { return l.config.Answers.MaxBytes }

func (c AnswerConfig) withDefaults() AnswerConfig {
	if c.Policy == "" {
		c.Policy = KeepAnswer
	}
	if c.MaxBytes == 0 {
		c.MaxBytes = DefaultAnswerBytes
	}
	return c
}

func (c AnswerConfig) validate(retention time.Duration) error {
	var wrong []error
	if c.Policy != KeepAnswer && c.Policy != KeepCode && c.Policy != KeepNothing {
		wrong = append(wrong, fmt.Errorf("Answers.Policy: unknown value of %d bytes; use KeepAnswer, KeepCode or KeepNothing", len(c.Policy)))
	}
	if c.MaxBytes < 0 {
		wrong = append(wrong, fmt.Errorf("Answers.MaxBytes: %d is negative", c.MaxBytes))
	}
	if c.For < 0 || c.For > retention {
		wrong = append(wrong, fmt.Errorf("Answers.For: %v is not from 0 to the Retention %v", c.For, retention))
	}
	return errors.Join(wrong...)
}

// keep returns the form in which answer is stored.
func (c AnswerConfig) keep(answer store.Answer, claim dedup.ClaimID) (store.Answer, error) {
	switch size := answerBytes(answer); {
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

func answerBytes(answer store.Answer) int {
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
