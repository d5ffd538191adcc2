// Package letter has what the reason of a dead letter says about a saga. Stores list letters without their metadata, so that is
// where forecasts and operators find the step.
//
// Invariant: these texts are stored, so they never change.
package letter

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
)

// The errors for what comes after its instance has passed the step. No redrive can apply such a message.
var (
	// ErrNeedless is that of an answer which changes nothing.
	ErrNeedless = errors.New("the instance has no use for it any more")
	// ErrAfterUndoing is that of an answer which shows an effect that may have outlasted its compensation.
	ErrAfterUndoing = errors.New("the step has taken effect, and the saga has undone it before it knew")
	// ErrRefusedAfterAll is that of an answer which refuses a step that an operator has marked as done.
	ErrRefusedAfterAll = errors.New("the step is refused, and the saga has gone on as if it were done")
	// ErrLateEvent is that of an event for which its instance waits no longer.
	ErrLateEvent = errors.New("the instance waits for this event no longer")
	// ErrSecondEvent is an ErrLateEvent for a step that has had its event.
	ErrSecondEvent = fmt.Errorf("%w: the step is done", ErrLateEvent)
	// ErrContradicts is that of an answer whose outcome is not the one on which its saga has acted, if the saga can't make up for that.
	ErrContradicts = errors.New("the answer contradicts an earlier one, on which the saga has acted")
	// ErrSwept is that of an answer whose instance may have ended, and been deleted.
	ErrSwept = errors.New("its instance is older than the saga's Retention, and is deleted")
)

// ErrOldCommand is that of a command which may have outlived the claim of its compensation. It fails so in every redrive.
var ErrOldCommand = errors.New("the command is about as old as this consumer's Retention, and may have been undone")

// ErrOldEvent is that of an event without an instance, if it is so old that one may have ended since, and been deleted. A redrive helps
// only if the instance is still to start.
var ErrOldEvent = errors.New("the event is older than the saga's Retention, so its instance may be deleted")

// Says reports whether the reason of a letter has one of the errors of this package.
func Says(reason string, err error) bool { return strings.Contains(reason, err.Error()) }

// IsContradiction reports whether the reason of a letter shows that the books of a saga's receiver are not what the saga takes them for.
func IsContradiction(reason string) bool {
	return Says(reason, ErrAfterUndoing) || Says(reason, ErrRefusedAfterAll) || Says(reason, ErrContradicts)
}

// IsMissed reports whether a letter tells of something that its saga should have known, and can no longer take.
func IsMissed(reason string) bool {
	return IsContradiction(reason) || Says(reason, ErrLateEvent) || Says(reason, ErrSwept)
}

// Step is the step of an instance to which a letter belongs.
type Step struct {
	// Saga is empty if the command has come from an earlier release.
	Saga, Name string
	Instance   dedup.ClaimID
	// Undoing means that the letter belongs to the step's compensation.
	Undoing bool
	// Receiver is what an operator's decision about the command needs to know of its consumer.
	Receiver Receiver
}

// Receiver is a kind of consumer of commands.
type Receiver string

// The kinds. Only one that is Paired takes each command's compensation too.
const (
	AnswersItself Receiver = ""
	Unpaired      Receiver = ", in HandleCommand"
	Paired        Receiver = ", in HandleCommand with its compensation"
)

// String names the step without its instance, as in: step charge of saga "checkout".
func (s Step) String() string {
	text := "step " + s.Name + " of a saga"
	if s.Saga != "" {
		text = "step " + s.Name + " of saga " + strconv.Quote(s.Saga)
	}
	if s.Undoing {
		return "undoing of " + text
	}
	return text
}

// longestLine leaves room for the step in a reason that a store cuts.
const longestLine = 1200

// Into returns a reason with the step as its second line. Letters are grouped by the first.
func (s Step) Into(reason string) string {
	first, rest, more := strings.Cut(strings.TrimSpace(reason), "\n")
	if len(first) > longestLine {
		first = strings.ToValidUTF8(first[:longestLine], "")
	}
	reason = fmt.Sprintf("%s\n%v, instance %v%s", first, s, s.Instance, s.Receiver)
	if more {
		reason += "\n" + rest
	}
	return reason
}

// Reason returns the reason for the letter of a message: with its step if it is a command or an answer, and else unchanged.
func Reason(reason string, metadata map[string]string, by Receiver) string {
	to, err := address.From(metadata)
	if err != nil {
		return reason
	}
	saga := metadata[address.Saga]
	if len(saga) > dedup.MaxScopeBytes {
		saga = ""
	}
	if at, err := time.Parse(time.RFC3339, metadata[address.Deadline]); err == nil && to.Undo == 0 && metadata[address.Outcome] == "" {
		first, rest, _ := strings.Cut(strings.TrimSpace(reason), "\n")
		reason = strings.TrimSpace(first + "\n" + turnsBack + at.UTC().Format(time.RFC3339) + "\n" + rest)
	}
	return Step{Saga: saga, Name: to.Step, Instance: to.Instance, Undoing: to.Undo > 0, Receiver: by}.Into(reason)
}

const turnsBack = "without an answer, its saga turns back at "

var deadlineLine = regexp.MustCompile(`^[^\n]*\n[^\n]*\n` + turnsBack + `(\S+)`)

// DeadlineOf returns when the saga of a letter's command turns back, or zero.
func DeadlineOf(reason string) (at time.Time) {
	if found := deadlineLine.FindStringSubmatch(reason); found != nil {
		at, _ = time.Parse(time.RFC3339, found[1])
	}
	return at
}

var stepLine = regexp.MustCompile(`^[^\n]*\n(undoing of )?step ([\w.-]{1,64}) of (?:a saga|saga ("[^\n]*")), instance ([0-9a-f-]{36})(, in HandleCommand[a-z ]*)?(?:\n|$)`)

// StepOf returns the step that the reason of a letter names, if it names one.
func StepOf(reason string) (step Step, named bool) {
	found := stepLine.FindStringSubmatch(reason)
	if found == nil {
		return step, false
	}
	step.Undoing, step.Name, step.Receiver = found[1] != "", found[2], Receiver(found[5])
	step.Saga, _ = strconv.Unquote(found[3]) // without a name it is empty
	var err error
	step.Instance, err = dedup.ParseClaimID(found[4])
	return step, err == nil
}

// WithoutStep returns the reason of a letter without the line that names its step.
func WithoutStep(reason string) string {
	head := stepLine.FindString(reason)
	if head == "" {
		return reason
	}
	first, _, _ := strings.Cut(head, "\n")
	return strings.TrimSpace(first + "\n" + reason[len(head):])
}

// UndoneByLostRun begins an entry of a saga's log, and is followed by a step.
//
// Invariant: the text is stored, so it never changes.
const UndoneByLostRun = "the run that a restore has lost has turned back, and has undone "
