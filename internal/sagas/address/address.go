// Package address has the headers by which a saga's command names its step, and that its answer echoes.
//
// Invariant: receivers of every release derive keys from them, so their names and forms never change.
package address

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
)

// The headers of an [Address], beside those in package headers.
const (
	step = "oncebox_saga_step"
	// done is the generation of the action, and undone that of its compensation.
	done   = "oncebox_saga_generation"
	undone = "oncebox_saga_undo"
)

// Further headers of a command. Those from v0.4.0 and earlier have none of them.
const (
	// Saga is the name of the saga. An answer echoes it.
	Saga = "oncebox_saga_name"
	// AnswerTo is the topic for the answer.
	AnswerTo = "oncebox_saga_answer_to"
	// Sent is a time in RFC 3339 that is no later than the command, by the clock of the saga's store.
	Sent = "oncebox_saga_sent"
	// Undoes says what a compensation undoes: [KnownEffect], [NoCommand], or else a command whose outcome the saga does not know.
	Undoes = "oncebox_saga_undoes"
)

// The headers of a command whose saga turns back without an answer. Those from v0.5.0 and earlier have neither.
const (
	// Deadline is when it does, in RFC 3339.
	Deadline = "oncebox_saga_deadline"
	// Timeout is that of its step, as a Go duration.
	Timeout = "oncebox_saga_timeout"
)

// The values of [Undoes].
const (
	// KnownEffect is a command that has been answered as done, or that an operator has marked so.
	KnownEffect = "done"
	// NoCommand is a step that has sent no command. For its receiver, the compensation is a command like any other.
	NoCommand = "other"
)

// The headers of an answer.
const (
	// Outcome is "succeeded" or "refused". Reason comes with the latter.
	Outcome = "oncebox_saga_outcome"
	Reason  = "oncebox_saga_reason"
	// Guarded is set if the answer may come late without harm: there is no effect, or the step's compensation undoes it.
	Guarded = "oncebox_saga_guarded"
	// Decided is set if an operator has ended the command, which then has no result.
	Decided = "oncebox_saga_decided"
)

// Refused is the [Outcome] of a command that has had no effect, and never will.
const Refused = "refused"

// Echoed returns the headers of a command that its answer has too.
func Echoed() []string {
	return []string{headers.SagaInstance, headers.SagaBegan, step, done, undone, Saga}
}

// Address names the action that a command is for.
type Address struct {
	// Instance is the saga's instance. Began tells it from an earlier one with the same key.
	Instance dedup.ClaimID
	Began    string
	// Step is the step's name, and Generation counts the permitted executions of its action from 1.
	Step       string
	Generation int
	// Undo is the generation of the step's compensation, or 0 for the action itself.
	Undo int
}

// Onto returns a copy of metadata with the address added.
func (a Address) Onto(metadata map[string]string) map[string]string {
	metadata = maps.Clone(metadata)
	if metadata == nil {
		metadata = make(map[string]string)
	}
	metadata[headers.SagaInstance], metadata[headers.SagaBegan] = a.Instance.String(), a.Began
	metadata[step], metadata[done] = a.Step, strconv.Itoa(a.Generation)
	if a.Undo > 0 {
		metadata[undone] = strconv.Itoa(a.Undo)
	}
	return metadata
}

// ErrMissing is the error for a message that is neither a saga's command nor an answer to one.
var ErrMissing = errors.New("message does not have the headers of a saga: answers are made with Done and Refused")

// From reads the address of a command or an answer. Its error wraps [ErrMissing].
func From(metadata map[string]string) (a Address, err error) {
	if a.Instance, err = dedup.ParseClaimID(metadata[headers.SagaInstance]); err != nil {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrMissing, headers.SagaInstance)
	}
	if a.Began = metadata[headers.SagaBegan]; !IsName(a.Began) {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrMissing, headers.SagaBegan)
	}
	if a.Step = metadata[step]; !IsName(a.Step) {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrMissing, step)
	}
	if a.Generation, err = strconv.Atoi(metadata[done]); err != nil || a.Generation < 1 {
		return a, fmt.Errorf("%w: %s is missing or wrong", ErrMissing, done)
	}
	if undo, is := metadata[undone]; is {
		if a.Undo, err = strconv.Atoi(undo); err != nil || a.Undo < 1 {
			return a, fmt.Errorf("%w: %s is wrong", ErrMissing, undone)
		}
	}
	return a, nil
}

// IsCommand reports whether a message is a command or a compensation, by a glance at its metadata.
func IsCommand(metadata map[string]string) bool {
	return metadata[step] != "" && metadata[Outcome] == ""
}

// UndoesCommand reports whether a message is the compensation of a command.
func UndoesCommand(metadata map[string]string) bool {
	return metadata[undone] != "" && metadata[Outcome] == "" && metadata[Undoes] != NoCommand
}

// OrderingKeyOf returns that of an answer: the same for all answers to one action. It is empty for any other message.
func OrderingKeyOf(metadata map[string]string) string {
	to, err := From(metadata)
	if err != nil {
		return ""
	}
	return to.OrderingKey()
}

// OrderingKey is that of the answers to an action. It leaves out Began, which may differ after a restore.
func (a Address) OrderingKey() string {
	return dedup.JoinParts(a.Instance.String(), a.Step, strconv.Itoa(a.Generation), strconv.Itoa(a.Undo))
}

// Key names what a command is for.
func (a Address) Key() dedup.Key {
	parts := []string{a.Instance.String(), a.Began, a.Step, strconv.Itoa(a.Generation)}
	if a.Undo > 0 {
		parts = append(parts, strconv.Itoa(a.Undo))
	}
	return dedup.Key{Scope: dedup.Global, ID: dedup.JoinParts(parts...)}
}

var actionKey = regexp.MustCompile(`^36:[0-9a-f-]{36}(,\d+:[\w.-]+){3}$`)

// IsActionKey reports whether a key is that of a command, and not of a compensation.
func IsActionKey(key dedup.Key) bool {
	return key.Scope == dedup.Global && actionKey.MatchString(key.ID)
}

// StepOf returns the name of the step for which a message is, or "".
func StepOf(metadata map[string]string) string { return metadata[step] }

// Action returns the address of the action that a compensation undoes.
func (a Address) Action() Address {
	a.Undo = 0
	return a
}

// Began returns how an instance's Began starts.
func Began(at time.Time) string { return strconv.FormatInt(at.UnixMicro(), 36) }

// BeganAt is when the instance began: none of its commands is older.
func (a Address) BeganAt() time.Time {
	at, _, _ := strings.Cut(a.Began, ".")
	micros, _ := strconv.ParseInt(at, 36, 64) // an invalid value counts as very old
	return time.UnixMicro(micros)
}

// IsName reports whether a text can name a step: 1 to 64 bytes of letters, digits, '_', '-' and '.'.
func IsName(name string) bool {
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '_' && r != '-' && r != '.' {
			return false
		}
	}
	return name != "" && len(name) <= 64
}

// Start distinguishes an instance from others with the same key: by its time from an earlier, expired one, and by what follows the dot
// from one that began in the same microsecond in another namespace. It is an [Address].Began.
func Start(instance dedup.ClaimID, at time.Time, namespace string) string {
	if namespace == "" {
		return Began(at)
	}
	id := dedup.NamespacedID(instance, namespace)
	return Began(at) + "." + hex.EncodeToString(id[:8])
}

// StepID is the ID in the key of a leased action: its own for each instance, step, direction and generation.
func StepID(saga string, instance dedup.ClaimID, start, step string, undo bool, generation int) string {
	direction := "do"
	if undo {
		direction = "undo"
	}
	return dedup.JoinParts(saga, instance.String(), start, step, direction, strconv.Itoa(generation))
}
