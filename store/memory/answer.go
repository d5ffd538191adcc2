package memory

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
)

// held returns the record as other callers see it at now.
func (r *record) held(now time.Time) *store.HeldRecord {
	answer := copyAnswer(r.answer)
	if !r.answerEnd.IsZero() && !r.answerEnd.After(now) && answer.Omitted == "" {
		answer = store.Answer{Code: answer.Code, Omitted: store.OmittedAge}
	}
	return &store.HeldRecord{
		Held:  store.Held{Record: r.Record, Now: now},
		Scope: r.key.Scope, Attempts: r.attempts, Reason: r.reason, Answer: answer,
	}
}

// copyAnswer returns a deep copy without the omitted parts.
func copyAnswer(answer store.Answer) store.Answer {
	answer.Digest = bytes.Clone(answer.Digest)
	if answer.Omitted != "" {
		answer.Header, answer.Body, answer.Sealed = nil, nil, false
		return answer
	}
	answer.Body = bytes.Clone(answer.Body)
	answer.Header = maps.Clone(answer.Header)
	for name, values := range answer.Header {
		answer.Header[name] = slices.Clone(values)
	}
	return answer
}
