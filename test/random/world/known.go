package world

import (
	"slices"
	"strings"
)

// knownFailure is a kind of fault that is not mended yet. Who mends it removes it from the list, since a test plays its story.
type knownFailure struct {
	// what says what goes wrong.
	what string
	// texts are the beginnings of the texts of its faults.
	texts []string
	// needs are the words that a story must have. Alternatives are separated by "|".
	needs string
	// story shows it.
	story string
}

var knownFailures = []knownFailure{
	// A repair leaves work undone, or a restore does harm.
	{
		what:  "reconcile completes a payment, and then nothing lists it as not booked",
		texts: []string{"a payment is not booked"},
		needs: "reconcile unread",
		story: "upset bank; checkout c1; reconcile payments unread",
	}, {
		what:  "reconcile completes the record of a command that is not parked yet, and its saga gets no answer",
		texts: []string{"a saga turns back after reconcile"},
		story: "upset bank; checkout c1; reconcile payments; wait 20m",
	}, {
		what:  "reconcile completes a record whose handler has made only the first of its calls",
		texts: []string{"reconcile completes half"},
		story: "open mall paying; upset bank; send o1 split; reconcile payments",
	}, {
		what:  "a restore that stays open past the retention holds a delayed message until the claim of its replayed copy is swept",
		texts: []string{"a line of reminding is booked twice"},
		needs: "restore 240h|960h",
		story: "open mall reminders; send o1; wait 20m; restore shop; sleep 960h",
	}, {
		what:  "records release is advised for a call whose error the provider repeats, so it comes back until the window is over",
		texts: []string{"a released call gets", "advice does not end unknown_outcomes"},
		needs: "breaks",
		story: "open mall paying; upset bank breaks; send o1",
	}, {
		what:  "a request whose outcome is unknown is not listed while its client retries more than once a minute",
		texts: []string{"a client that is eager"},
		story: "open mall checkout-com; upset bank; buy b1 eager",
	}, {
		what:  "a copy that can't be read keeps no claim alive, so its redrive repeats the effect",
		texts: []string{"a line of billing is booked twice", "a line of billing-2 is booked twice", "a line of mailer is booked twice"},
		needs: "resend|reuse|restore|replay unreadable|credit 120h|240h|960h",
		story: "open mall forever; send o1; sleep 120h; resend o1 unreadable; sleep 120h",
	}, {
		what:  "a restore forgets a start point",
		texts: []string{"a line of mailer is missing", "a message from before the start point", "in mailer, a message passes"},
		needs: "add restore",
		story: "backup shop; add mailer; send o1; restore shop",
	}, {
		what:  "an event with a key of its own making takes effect again after a restore",
		texts: []string{"an event is published under two keys"},
		needs: "fresh-keys restore",
		story: "open mall fresh-keys; pause billing; backup shop; resume all; send o1; wait 1m; restore shop; request r1; wait 20m",
	}, {
		what:  "an event gets another ID if a replay follows a change of keys",
		texts: []string{"an event is published under two keys"},
		needs: "message-ids rekey restore",
		story: "open mall paying message-ids; send o1; rekey billing; restore shop",
	}, {
		what:  "a restore to before a change of keys and a rebuild leaves events unpublished",
		texts: []string{"the event of a handled message", "a line of reminding is missing"},
		needs: "rekey rebuild restore",
		story: "rekey billing; send o1 unreadable; rebuild billing; replace billing; restore shop",
	}, {
		what:  "a restore loses a pause",
		texts: []string{"a handler starts in a pause"},
		needs: "pause restore",
		story: "backup shop; pause billing; restore shop; send o1",
	}, {
		what:  "saga retry --restored completes an instance whose lost run's compensation still waits in another database",
		texts: []string{"after saga retry --restored, a confirmed purchase lacks its payment"},
		needs: "payments-apart",
		story: "open mall payments-apart; kill payments; checkout c2; restore payments late; restore shop",
	}, {
		what:  "saga retry --restored sends a command again that still waits for a retry, or in another database",
		texts: []string{"after saga retry --restored, a line of", "after saga retry --restored, the bank makes"},
		needs: "failing|flaky|depot-apart|payments-apart|answers-last",
		story: "open mall depot-apart; backup shop; stop depot; checkout c1; restore shop; attend all",
	}, {
		what:  "a replay repeats what was handled before a change of keys",
		texts: []string{"a line of billing is booked twice", "a line of billing-2 is booked twice", "a line of mailer is booked twice"},
		needs: "rekey restore",
		story: "open mall forever; send o1; rekey billing; sleep 40m; backup shop; restore shop oldest",
	}, {
		what:  "a rewind to the time of the backup skips the backlog that a consumer had then",
		texts: []string{"a restore skips"},
		story: "pause billing; send o1; sleep 40m; backup shop; restore shop",
	}, {
		what:  "the drop of a letter with a reused key keeps a rebuild from publishing for the first message of that key",
		texts: []string{"the event of a handled message"},
		needs: "reuse rebuild attend|drop",
		story: "send o1 flaky; deploy depot; send o3 broken; reuse o3; rebuild billing; attend all; replace billing",
	}, {
		what:  "a killed relay's last message is published again after an outage that outlasts its receiver's retention",
		texts: []string{"a line of noting is booked twice"},
		needs: "kill request 240h|960h",
		story: "rekey billing; kill shop 14 before; request r1; deploy depot; kill shop; sleep 960h; checkout c1",
	},
}

// mendedStories have each shown a fault once. A test plays them in memory and on real servers.
var mendedStories = []string{
	"pause till; checkout c1; wait 20m",
	"pause answering; checkout c1; wait 20m",
	"checkout c1 transfer; pause clearing; pay c1; wait 20m; wait 20m",
	"checkout c1 transfer; checkout c2 transfer; checkout c3 transfer; stop shop; pay c1; pay c2; pay c3; sleep 40m",
	"checkout c1 layaway; pay c1",
	"checkout c1 layaway; pay c1; pay c1",
	"open mall depot-apart; backup depot; checkout c1 no-stock; fix all; restore depot",
	"upset bank; checkout c1 transfer; away bank; wait 20m; pay c1; attend all",
	"open mall payments-apart; checkout c1; restore payments; sleep 960h",
	"stop shop; send o1; sleep 240h",
	"send o1 broken; drop billing; rebuild billing",
	"open mall forever; send o1 unreadable; sleep 240h; rebuild billing; replace billing",
	"rebuild billing; send o1 credit; sleep 240h; replace billing",
	"open mall message-ids; send o1; sleep 40m; rekey billing; rebuild billing",
	"open mall message-ids; rebuild billing; pause billing; backup shop; resume all; pause billing-2; send o1; wait 1m; resume all; restore shop; wait 1m",
	"open mall paying reconciler forever; send o1; sleep 960h; backup shop; restore shop oldest",
	"open mall paying reconciler forever; send o1; sleep 960h; replay paying",
	"send o1; backup shop; rebuild billing; add mailer; replace billing; restore shop",
	"deploy shop no-defer; send o1 credit; rebuild billing; sleep 240h; add mailer",
	"kill payments 14; rekey billing; sleep 240h; rebuild billing",
	"rekey billing; restore shop; send o1 credit; sleep 25h",
	"checkout c1 failing; backup shop; restore shop; sleep 960h",
	"send o1; rebuild billing; replace billing; add mailer",
	"send o1; reuse o1; sleep 240h",
	"rebuild billing; pause billing; send o1; sleep 120h; resume all",
	"send o1 broken; fix all; sleep 240h; rebuild billing",
	"deploy shop hold; send o1 broken; send o2; rebuild billing; sleep 240h",
}

func (k knownFailure) explains(s story, found fault) bool {
	for need := range strings.FieldsSeq(k.needs) {
		if !slices.ContainsFunc(strings.Split(need, "|"), func(word string) bool { return mentions(s, word) }) {
			return false
		}
	}
	return slices.ContainsFunc(k.texts, func(text string) bool { return strings.HasPrefix(found.text, text) })
}

// knownIn returns the index of the first known failure that explains one of a story's faults, or -1.
func knownIn(s story, faults []fault) int {
	return slices.IndexFunc(knownFailures, func(k knownFailure) bool {
		return slices.ContainsFunc(faults, func(found fault) bool { return k.explains(s, found) })
	})
}
