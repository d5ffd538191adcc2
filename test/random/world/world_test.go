package world

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/test/random/rig/script"
	"github.com/oncebox/oncebox/test/random/world/site"
	"github.com/oncebox/oncebox/test/random/world/site/memory"
	"github.com/oncebox/oncebox/test/random/world/site/servers"
)

var (
	histories = flag.Int("histories", 0, "how many stories to draw (default 300, or 200 with -test.short)")
	seed      = flag.Uint64("seed", 0, "the seed of the first story (default: from "+extent.SeedVariable+")")
	replay    = flag.String("replay", "", "play this story, and print what happens")
	onServers = flag.Bool("real", false, "play each story on real Postgres and NATS too, and expect the same verdict")
	shrinks   = flag.Int("shrink", 2, "how many stories to shrink for each kind of fault")
	firstOnly = flag.Bool("first", false, "stop at the first history that fails")
	noKnown   = flag.Bool("all", false, "report the known failures too")
)

// summary is the last line of the output.
var summary string

func TestMain(m *testing.M) {
	status := m.Run()
	if summary != "" {
		fmt.Println(summary)
	}
	os.Exit(status)
}

func playInBubble(t *testing.T, open site.Open, s story, log io.Writer) (faults []fault) {
	ended := false
	defer func() {
		if !ended {
			fmt.Println("the rig has failed in:", s)
		}
	}()
	synctest.Test(t, func(*testing.T) { faults = play(open, s, log) })
	ended = true
	return faults
}

func startServers(t *testing.T) site.Open {
	open, stop, err := servers.Start(context.Background())
	require.NoError(t, err)
	t.Cleanup(stop)
	return open
}

// failure is a history with a fault that is not known.
type failure struct {
	number int // from 1
	story  story
	fault  fault
}

// tally counts histories. It is safe for concurrent use.
type tally struct {
	mu       sync.Mutex
	known    map[int][]int // the numbers of the histories with each known failure
	failures []failure
}

// add reports whether the history is a failure.
func (c *tally) add(number int, s story, faults []fault) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := knownIn(s, faults); known >= 0 && !*noKnown {
		c.known[known] = append(c.known[known], number)
		return false
	}
	if len(faults) > 0 {
		c.failures = append(c.failures, failure{number, s, faults[0]})
		fmt.Printf("history %d: %v\n", number, faults[0])
	}
	return len(faults) > 0
}

func (c *tally) line(histories int) string {
	counts := make(map[verdict]int)
	for _, one := range c.failures {
		counts[one.fault.verdict]++
	}
	line := fmt.Sprint("WORLD histories=", histories)
	for _, one := range verdicts {
		line += fmt.Sprintf(" %s=%d", one, counts[one])
	}
	return fmt.Sprint(line, " known=", len(knownFailures))
}

func TestWorld_WhoeverDoesWhatWeSayLosesNothing(t *testing.T) {
	if *replay != "" {
		replayStory(t)
		return
	}
	count, first := cmp.Or(*histories, extent.Of(200, 300)), *seed
	if first == 0 {
		first = extent.Seed(t)
	}
	counted, began := &tally{known: make(map[int][]int)}, time.Now()
	var drawn, played atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			t.Run("worker", func(t *testing.T) {
				for number := int(drawn.Add(1)); number <= count; number = int(drawn.Add(1)) {
					s := draw(first + uint64(number) - 1)
					if counted.add(number, s, playInBubble(t, memory.Open, s, nil)) && *firstOnly {
						drawn.Store(int64(count))
					}
					played.Add(1)
				}
			})
		})
	}
	workers.Wait()
	count = int(played.Load())
	fmt.Printf("%d histories from seed %d took %v, with GOMAXPROCS=%d\n", count, first, time.Since(began).Round(time.Second), runtime.GOMAXPROCS(0))
	for _, i := range slices.Sorted(maps.Keys(counted.known)) {
		fmt.Printf("known, %d times, first in history %d: %s\n", len(counted.known[i]), slices.Min(counted.known[i]), knownFailures[i].what)
	}
	report(t, counted.failures)
	if *onServers {
		compareOnServers(t, first, count)
	}
	summary = counted.line(count)
}

// report prints each kind of fault, with its first stories shrunk.
func report(t *testing.T, failures []failure) {
	slices.SortFunc(failures, func(a, b failure) int { return a.number - b.number })
	kinds := make(map[string][]failure)
	for _, one := range failures {
		kinds[one.fault.text] = append(kinds[one.fault.text], one)
	}
	for _, text := range slices.Sorted(maps.Keys(kinds)) {
		alike := kinds[text]
		fmt.Printf("%s, %d times, first in history %d: %s\n", alike[0].fault.verdict, len(alike), alike[0].number, text)
		for _, one := range alike[:min(len(alike), max(*shrinks, 1))] {
			if *shrinks > 0 {
				one = shrink(t, one)
			}
			fmt.Printf("\t-replay '%v'\n\t\t%s\n", one.story, one.fault.about)
		}
	}
	if len(failures) > 0 {
		t.Fail()
	}
}

func shrink(t *testing.T, one failure) failure {
	one.story = script.Shrink(one.story, func(s story) bool {
		faults := playInBubble(t, memory.Open, s, nil)
		same := len(faults) > 0 && faults[0].text == one.fault.text && (*noKnown || knownIn(s, faults) < 0)
		if same {
			one.fault = faults[0]
		}
		return same
	})
	return one
}

func replayStory(t *testing.T) {
	s, err := parse(*replay)
	require.NoError(t, err)
	open := site.Open(memory.Open)
	if *onServers {
		open = startServers(t)
	}
	faults := playInBubble(t, open, s, os.Stdout)
	for _, one := range faults {
		fmt.Println(one)
	}
	counted := &tally{known: make(map[int][]int)}
	counted.add(1, s, faults)
	for i := range counted.known {
		fmt.Println("this is not counted, since it is known:", knownFailures[i].what)
	}
	if len(counted.failures) > 0 {
		t.Fail()
	}
	summary = counted.line(1)
}

func verdictOf(faults []fault) verdict {
	if len(faults) == 0 {
		return "clean"
	}
	return faults[0].verdict
}

// compareOnServers keeps the memory store honest.
func compareOnServers(t *testing.T, first uint64, count int) {
	open, differed := startServers(t), 0
	for i := range uint64(count) {
		s := draw(first + i)
		simulated, onReal := playInBubble(t, memory.Open, s, nil), playInBubble(t, open, s, nil)
		for try := 0; try < 20 && verdictOf(simulated) != verdictOf(onReal); try++ { // the servers may have had another schedule
			simulated = playInBubble(t, memory.Open, s, nil)
		}
		if verdictOf(simulated) != verdictOf(onReal) {
			differed++
			fmt.Printf("-replay '%v'\n\tin memory: %v\n\ton servers: %v\n", s, simulated, onReal)
		}
	}
	fmt.Printf("%d of %d histories have another verdict on real servers\n", differed, count)
	if differed > 0 {
		t.Fail()
	}
}

func TestKnownFailures_StillFail(t *testing.T) {
	for _, known := range knownFailures {
		s, err := parse(known.story)
		require.NoError(t, err)
		var faults []fault
		shows := false
		for try := 0; try < 50 && !shows; try++ { // some need a certain schedule
			faults = playInBubble(t, memory.Open, s, nil)
			shows = slices.ContainsFunc(faults, func(found fault) bool { return known.explains(s, found) })
		}
		assert.True(t, shows, "if this is mended, remove it from known.go: %s; its faults are %v", known.what, faults)
	}
}

func TestKnownFailure_ExplainsOnlyItsFaultsInStoriesWithItsWords(t *testing.T) {
	known := knownFailure{texts: []string{"a line of billing"}, needs: "send backup|rekey"}
	explains := func(text, found string) bool {
		s, err := parse(text)
		require.NoError(t, err)
		return known.explains(s, fault{text: found})
	}
	require.True(t, explains("send o1; rekey billing", "a line of billing is booked twice"))
	require.False(t, explains("send o1; rekey billing", "a line of mailer is booked twice"))
	require.False(t, explains("send o1", "a line of billing is booked twice"))
}

func TestMendedStories_PassInMemoryAndOnRealServers(t *testing.T) {
	sites := map[string]site.Open{"in memory": memory.Open}
	if !testing.Short() {
		sites["on servers"] = startServers(t)
	}
	for _, text := range mendedStories {
		s, err := parse(text)
		require.NoError(t, err)
		for name, open := range sites {
			assert.Empty(t, playInBubble(t, open, s, nil), "%s: %s", name, text)
		}
	}
}

func TestExemptions_AreInTheGuarantees(t *testing.T) {
	page, err := os.ReadFile("../../../docs/guarantees.md")
	require.NoError(t, err)
	for _, sentence := range exemptions {
		require.True(t, strings.Contains(string(page), sentence), sentence)
	}
}

func TestStories_WithAMistakeAreRefused(t *testing.T) {
	for _, text := range []string{"sned o1", "send", "send o1 brokn", "kill shpo 3", "pause biling", "sleep 3d"} {
		_, err := parse(text)
		require.Error(t, err, text)
	}
}

func TestStories_AreReadAsTheyArePrinted(t *testing.T) {
	for seed := range uint64(50) {
		read, err := parse(draw(seed).String())
		require.NoError(t, err)
		require.Equal(t, draw(seed).String(), read.String())
	}
}
