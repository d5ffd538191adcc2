package world

import (
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/random/world/site"
	"github.com/oncebox/oncebox/test/random/world/site/memory"
)

// examples has a story for each exemption, which needs it. Each has other messages or consumers too, which the exemption must not cover.
var examples = map[*exemption]string{
	copyOutlasts:        "open mall paying payments-apart; kill shop publishing; send o1; stop shop; sleep 960h; back all; send o2",
	restoreRepeats:      "open mall reminders; send o1; wait 20m; restore shop; send o2",
	untilItIsKnown:      "open mall loops; send o1 unreadable; kill shop; send o4; restore shop failover; send o5",
	lettersArePassed:    "add mailer; deploy shop continue; send o1 broken; send o2",
	keyHoldsNothing:     "open mall forever retention; send o1; stop shop; sleep 240h; sleep 960h; back all",
	unhandledIsPassed:   "deploy shop continue; send o1 credit; send o2 credit; send o3; fix all",
	abandons:            "open mall paying abandon; upset bank breaks; send o1; send o2",
	erasureDrops:        "add mailer; send o1 broken; send o2; erase o1 drop",
	lossIsSaid:          "add mailer; send o1; pause billing; send o2; sleep 240h",
	unpublishedIsListed: "open mall forever retention; send o1 unreadable; sleep 240h; rebuild billing; replace billing; fix all; attend all; wait 1m; retire billing",
	missedTimes:         "open mall job; send o1; sleep 40m",
	withinRetention:     "request r1; stop shop; request r2; sleep 240h",
	commandTimesOut:     "open mall depot-apart; checkout c1 transfer; pay c1; wait 1m; stop depot; checkout c2; wait 20m",
	pauseIsSaid:         "checkout c1; wait 1m; pause till; checkout c2; wait 20m",
	unknownWaits:        "open mall manual; checkout c1; wait 1m; upset bank breaks; checkout c2; wait 20m",
	goneHoldsNothing:    "checkout c1; wait 1m; pause answering; checkout c2; sleep 240h",
	oldCommand:          "open mall forever; checkout c1; pause stock; restore shop; sleep 960h",
	stableKey:           "send o1; rekey billing; replay billing",
	backupAfterRekey:    "open mall message-ids; send o1; rekey billing; restore shop",
	restoreByProcedure:  "send o1; sleep 240h; restore shop",
	newJob:              "open mall job; restore shop",
	loopSeesNoLoss:      "open mall loops; send o1",
	pauseNeedsService:   "open mall paying loops; send o1; pause paying",
	failureIsRetried:    "open mall paying retry-failure; send o1 declined; drop paying",
}

func TestExemptions_AreInTheManual(t *testing.T) {
	for _, one := range exemptions {
		page, err := os.ReadFile("../../../docs/" + one.page)
		require.NoError(t, err)
		assert.Contains(t, string(page), one.sentence, one.name)
	}
}

func TestExemptions_AreNeededAndCoverNoOtherLine(t *testing.T) {
	for _, one := range exemptions {
		t.Run(one.name, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, examples, one)
			playAndForge(t, examples[one], func(w *world) { assert.True(t, w.excused[one] || w.omitted[one], "the story does not need it") })
		})
	}
}

func TestJudge_NoticesEachLineThatIsMissingOrDoubled(t *testing.T) {
	playAndForge(t, "open mall paying reminders job dues loops; add mailer; send o1; price v1; price v2; request r1; hook h1; buy b1; "+
		"checkout c1; checkout c2 layaway; pay c2; pay c2; checkout c3 declined; rebuild billing; wait 20m", func(*world) {})
}

// playAndForge plays a story without a fault, and calls then. After that, it expects a fault for each line of the books that it hides or repeats.
func playAndForge(t *testing.T, text string, then func(*world)) {
	t.Helper()
	s, err := parse(text)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(memory.Open, s, nil, usage{})
		defer w.close()
		w.playSteps()
		require.Empty(t, append(w.mend(), w.faults...))
		then(w)
		w.halt(w.databases...)
		honest := w.site
		for _, db := range w.databases {
			lines := honest.Books(db.number)
			for i, line := range lines {
				w.site = forgedSite{honest, db.number, slices.DeleteFunc(slices.Clone(lines), func(other string) bool { return other == line })}
				assert.NotEmpty(t, w.judge(false), "%q may be missing", line)
				w.site = forgedSite{honest, db.number, slices.Insert(slices.Clone(lines), i, line)}
				assert.NotEmpty(t, w.judge(false), "%q may be doubled", line)
			}
		}
	})
}

// forgedSite has other books in one database.
type forgedSite struct {
	site.Site
	database int
	lines    []string
}

func (s forgedSite) Books(database int) []string {
	if database == s.database {
		return slices.Clone(s.lines)
	}
	return s.Site.Books(database)
}
