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
	histories = flag.Int("histories", 0, "how many stories to draw (default 300, or 80 with -test.short)")
	seed      = flag.Uint64("seed", 0, "the seed of the first story (default: from "+extent.SeedVariable+")")
	replay    = flag.String("replay", "", "play this story, and print what happens")
	onServers = flag.Bool("real", false, "play each story on real Postgres and NATS too")
	shrinks   = flag.Int("shrink", 2, "how many stories to shrink for each kind of fault")
	firstOnly = flag.Bool("first", false, "stop at the first history that fails")
)

// summary is the end of the output.
var summary string

func TestMain(m *testing.M) {
	status := m.Run()
	if summary != "" {
		fmt.Println(summary)
	}
	os.Exit(status)
}

func playInBubble(t *testing.T, open site.Open, s story, log io.Writer, used usage) (faults []fault) {
	ended := false
	defer func() {
		if !ended {
			fmt.Println("the rig has failed in:", s)
		}
	}()
	synctest.Test(t, func(*testing.T) { faults = play(open, s, log, used) })
	ended = true
	return faults
}

func startServers(t *testing.T) site.Open {
	open, stop, err := servers.Start(context.Background())
	require.NoError(t, err)
	t.Cleanup(stop)
	return open
}

// failure is a history with a fault.
type failure struct {
	number int // from 1
	story  story
	fault  fault
}

// tally counts histories. It is safe for concurrent use.
type tally struct {
	mu       sync.Mutex
	used     map[*exemption]int
	failures []failure
}

// add reports whether the history is a failure.
func (c *tally) add(number int, s story, faults []fault, used usage) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for one := range used {
		c.used[one]++
	}
	if len(faults) > 0 {
		c.failures = append(c.failures, failure{number, s, faults[0]})
		fmt.Printf("history %d: %v\n\t%v\n", number, faults[0], s)
	}
	return len(faults) > 0
}

func (c *tally) line(histories int) string {
	counts := make(map[verdict]int)
	for _, one := range c.failures {
		counts[one.fault.verdict]++
	}
	line := "histories that have needed an exemption:"
	for _, one := range exemptions {
		if c.used[one] > 0 {
			line += fmt.Sprintf(" %s=%d", one.name, c.used[one])
		}
	}
	line += fmt.Sprint("\nWORLD histories=", histories)
	for _, one := range verdicts {
		line += fmt.Sprintf(" %s=%d", one, counts[one])
	}
	return line
}

func TestWorld_WhoeverDoesWhatWeSayLosesNothing(t *testing.T) {
	if *replay != "" {
		replayStory(t)
		return
	}
	count, first := cmp.Or(*histories, extent.Of(80, 300)), *seed
	if first == 0 {
		first = extent.Seed(t)
	}
	counted, began := &tally{used: make(map[*exemption]int)}, time.Now()
	var drawn, played atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			t.Run("worker", func(t *testing.T) {
				for number := int(drawn.Add(1)); number <= count; number = int(drawn.Add(1)) {
					s, used := draw(first+uint64(number)-1), usage{}
					if counted.add(number, s, playInBubble(t, memory.Open, s, nil, used), used) && *firstOnly {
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
	report(t, counted.failures)
	if *onServers {
		repeatOnServers(t, first, count)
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
		faults := playInBubble(t, memory.Open, s, nil, usage{})
		same := len(faults) > 0 && faults[0].text == one.fault.text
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
	used := usage{}
	faults := playInBubble(t, open, s, os.Stdout, used)
	for _, one := range faults {
		fmt.Println(one)
	}
	counted := &tally{used: make(map[*exemption]int)}
	if counted.add(1, s, faults, used) {
		t.Fail()
	}
	summary = counted.line(1)
}

// repeatOnServers keeps the memory store honest.
func repeatOnServers(t *testing.T, first uint64, count int) {
	open, failed := startServers(t), 0
	for i := range uint64(count) {
		s := draw(first + i)
		if faults := playInBubble(t, open, s, nil, usage{}); len(faults) > 0 {
			failed++
			fmt.Printf("-real -replay '%v'\n\t%v\n", s, faults)
			t.Fail()
		}
	}
	fmt.Printf("%d of %d histories fail on real servers\n", failed, count)
}

func TestMendedStories_PassInMemoryAndOnRealServers(t *testing.T) {
	sites := map[string]site.Open{"in memory": memory.Open}
	if !testing.Short() {
		sites["on servers"] = startServers(t)
	}
	for i, text := range mendedStories {
		t.Run(fmt.Sprintf("%02d", i), func(t *testing.T) {
			s, err := parse(text)
			require.NoError(t, err)
			for name, open := range sites {
				assert.Empty(t, playInBubble(t, open, s, nil, usage{}), "%s: %s", name, text)
			}
		})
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
