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

var knownFailures = []knownFailure{}

// mendedStories have each shown a fault once. A test plays them in memory and on real servers.
var mendedStories = []string{
	"open mall paying reconciler; send o6 declined split; restore payments",
	"open mall reconciler; upset bank breaks second; buy b3 split eager",
	"open mall paying reconciler loops; send o1 flaky; restore payments",
	"open mall forever; checkout c1; pause stock; restore shop; sleep 960h",
	"open mall reconciler; upset bank breaks; buy b1 eager",
	"send o1; resend o1 unreadable; restore payments; sleep 960h",
	"open mall reminders; pay c1; send o1; sleep 25h; restore shop; sleep 960h",
	"send o1; add mailer; send o2; backup shop; restore shop",
	"open mall payments-apart adyen; checkout c2 declined; restore depot late",
	"open mall paying; restore shop; send o3; upset bank breaks",
	"open mall forever; send o1; sleep 120h; resend o1 unreadable; sleep 120h",
	"rekey billing; send o1 unreadable; rebuild billing; replace billing; restore shop",
	"send o1 flaky; deploy depot; send o3 broken; reuse o3; rebuild billing; attend all; replace billing",
	"open mall paying manual; upset bank breaks; send o1",
	"open mall payments-apart; checkout c1; restore depot answers-last; sleep 240h",
	"upset bank breaks second; checkout c2; buy b4",
	"upset bank; checkout c1; reconcile payments",
	"upset bank; checkout c1; reconcile payments; wait 20m",
	"open mall paying; upset bank; send o1 split; reconcile payments",
	"open mall reminders; send o1; wait 20m; restore shop; sleep 960h",
	"open mall paying; upset bank breaks; send o1",
	"open mall checkout-com; upset bank; buy b1 eager",
	"backup shop; add mailer; send o1; restore shop",
	"open mall made-keys; pause billing; backup shop; resume all; send o1; wait 1m; restore shop; request r1; wait 20m",
	"backup shop; pause billing; restore shop; send o1",
	"open mall payments-apart; kill payments; checkout c2; restore payments late; restore shop",
	"open mall depot-apart; backup shop; stop depot; checkout c1; restore shop; attend all",
	"open mall forever; send o1; rekey billing; sleep 40m; backup shop; restore shop oldest",
	"pause billing; send o1; sleep 40m; backup shop; restore shop",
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
	"away depot; checkout c1 layaway no-stock; pay c1; wait 20m; send o2; back all; pay c1; sleep 960h",
	"sleep 40m; rebuild billing; backup depot; rekey billing; restore payments",
	"send o1; backup shop; rekey billing; restore shop oldest",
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
