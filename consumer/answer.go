package consumer

import (
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/store"
)

// defaultAnswerBytes bounds a stored answer.
const defaultAnswerBytes = 1 << 20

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
		c.MaxBytes = defaultAnswerBytes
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
