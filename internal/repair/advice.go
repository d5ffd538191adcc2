package repair

import (
	"strings"

	"github.com/oncebox/oncebox/internal/triage"
)

// Advice is an action that we recommend, provided that its premise is true. The action's Order is left to the operator.
type Advice struct {
	If     Premise
	Action Action
}

// Premise is what a person must do or know before an action, since no store can tell. The empty one always holds.
type Premise string

// The premises.
const (
	IfCauseFixed     Premise = "the cause of the failure, or of the pause, is fixed"
	IfKeyFixed       Premise = "the consumer now finds a key in the message, which is no copy of one whose claim is swept"
	IfSentAgain      Premise = "the message is a retry, or the producer has sent it again with a key of its own"
	IfNotRenamed     Premise = "the consumer is not the one for which the message was redriven, under a new name"
	IfBookedByHand   Premise = "the books are put right by hand"
	IfTakenBack      Premise = "what the event reports is taken back: by a compensation that has run, or else by a person"
	IfNoEffect       Premise = "the intent is known to have had no effect"
	IfOutcomeUnknown Premise = "nobody can tell whether the intent has taken effect"
	IfGapHarmless    Premise = "later messages may pass this one"
	IfGivenUp        Premise = "the intent is given up"
	IfRemoved        Premise = "the job or consumer was removed on purpose"
	IfMadeUp         Premise = "the lost messages were sent again, or are given up"
	IfDataLost       Premise = "the database has lost data, and the services are stopped"
	IfNothingLost    Premise = "the database has lost nothing"
	IfReplayed       Premise = "the messages since the backup are replayed"
)

// Line returns the line for a shell that does an action.
func Line(action Action) string { return triage.CommandOf(action.Arguments()...) }

// Name returns the command of an action without its arguments, for use in a sentence.
func Name(action Action) string {
	arguments := action.Arguments()
	return triage.CommandOf(arguments[:nameLength(arguments)]...)
}

// Mention is [Name] in backquotes.
func Mention(action Action) string { return "`" + Name(action) + "`" }

// nameLength counts the words before the first flag, up to the two of a subcommand.
func nameLength(arguments []string) int {
	if len(arguments) < 2 || strings.HasPrefix(arguments[1], "-") {
		return 1
	}
	return 2
}
