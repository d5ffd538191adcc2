package streams_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
)

var (
	openFor  = flag.Duration("open", 0, "repeat the faults until the oldest transactions have been open for this long")
	patience = flag.Duration("patience", 3*time.Minute, "how long to wait for a message before it counts as lost")
)

// faults all happen once in a round, in random order.
var faults = map[string]func(*bed){
	"kill readers":              func(b *bed) { b.kill(reader) },
	"kill relays":               func(b *bed) { b.kill(relay) },
	"freeze a reader":           func(b *bed) { b.freeze(reader, b.random.IntN(2)) },
	"freeze a relay":            func(b *bed) { b.freeze(relay, b.random.IntN(2)) },
	"kill a relay after a page": func(b *bed) { b.trap(syscall.SIGKILL) },
	"freeze a relay at a page":  func(b *bed) { b.trap(syscall.SIGSTOP) },
	"park events":               (*bed).park,
	"terminate backends":        (*bed).terminate,
	"lock the topic":            (*bed).lock,
	"add a guest":               (*bed).visit,
}

func TestStreams_LoseReorderAndDoubleNothing(t *testing.T) {
	b := newBed(t)
	defer func() { t.Logf("STREAMS messages=%d %v", len(b.judge.handled["plain"]), b.judge.counts) }()
	b.staff()
	producing, stop := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	defer producers.Wait()
	defer stop()
	for i := range 5 {
		random := rand.New(rand.NewPCG(b.random.Uint64(), 0))
		producers.Go(func() { b.produce(producing, fmt.Sprint(i), random) })
	}
	guests := []string{lastRelease, watermillSQL}
	for _, guest := range guests {
		b.takeOver(guest, b.hold("brief"))
	}

	var long []*transaction
	for i := range 5 {
		long = append(long, b.hold(fmt.Sprint("long", i)))
		pause(b.random, lease/2)
	}
	opened, names := time.Now(), slices.Sorted(maps.Keys(faults))
	for again := true; again; again = time.Since(opened) < *openFor {
		for _, i := range b.random.Perm(len(names)) {
			t.Logf("%3.0f s: %s", time.Since(opened).Seconds(), names[i])
			across := b.hold("across")
			faults[names[i]](b)
			b.judge.count("faults")
			across.end(t.Context(), true)
			if b.staff(); b.random.IntN(2) == 0 {
				b.catchUp()
			}
		}
	}
	t.Logf("%3.0f s: the long transactions end", time.Since(opened).Seconds())
	long[3].end(t.Context(), false)
	for i, guest := range b.random.Perm(len(guests)) {
		b.takeOver(guests[guest], long[i])
	}
	stop()
	producers.Wait()
	b.catchUp()
	for _, x := range []*transaction{long[4], long[2]} { // no later message wakes the readers
		time.Sleep(10 * poll)
		x.insert(t.Context(), x.span, 150)
		x.end(t.Context(), true)
		b.expect(func(group, *sent) bool { return true })
	}
	b.dismiss(relay)
	b.dismiss(reader)
	b.hear()
	b.expectNoDoubles()
}

// takeOver lets our readers pass the oldest open transaction, and replaces them with a guest. That must deliver the transaction's
// rows. Then our readers come back, at first beside it.
func (b *bed) takeOver(role string, oldest *transaction) {
	began := time.Now()
	b.catchUp()
	b.t.Logf("%s takes over, after %.1f s to catch up", role, time.Since(began).Seconds())
	b.dismiss(reader)
	guest := b.start(job{Role: role})
	oldest.insert(b.t.Context(), oldest.span, 1+b.random.IntN(250))
	oldest.end(b.t.Context(), true)
	b.expect(func(g group, one *sent) bool { return g.guests && one.span == oldest.span && !one.event })
	b.staff()
	pause(b.random, lease)
	guest.End(syscall.SIGKILL)
}

// visit lets a guest compete with our readers.
func (b *bed) visit() {
	guest := b.start(job{Role: pick(b.random, lastRelease, watermillSQL)})
	pause(b.random, 2*lease)
	guest.End(syscall.SIGKILL)
}

func (b *bed) kill(role string) {
	for range 3 {
		pause(b.random, lease)
		b.crew[role][b.random.IntN(2)].End(syscall.SIGKILL)
		b.staff()
	}
}

// freeze stops a process for longer than its lease, while another runs.
func (b *bed) freeze(role string, which int) {
	b.crew[role][which].Signal(syscall.SIGSTOP)
	b.staff()
	time.Sleep(5 * lease / 2)
	b.crew[role][which].Signal(syscall.SIGCONT)
}

// trap replaces the relays with one that gets a signal as it publishes; see trapped.
func (b *bed) trap(signal syscall.Signal) {
	b.dismiss(relay)
	b.exec(`DELETE FROM refusing`)
	sprung := filepath.Join(b.t.TempDir(), "sprung")
	b.crew[relay][0] = b.start(job{Role: relay, Trap: signal, Sprung: sprung})
	await.NoError(b.t, *patience, poll, func() error {
		_, err := os.Stat(sprung)
		return err
	})
	if signal == syscall.SIGKILL {
		await.Receive(b.t, *patience, b.crew[relay][0].Done(), "the trap does not kill")
		return
	}
	b.freeze(relay, 0)
	check(os.Remove(sprung))
	time.Sleep(10 * poll) // or the next fault may kill it before it sends
}

// park has the topic refuse events until some are parked, and leaves those to a relay with a trap.
func (b *bed) park() {
	b.exec(`INSERT INTO refusing DEFAULT VALUES`)
	await.True(b.t, *patience, poll, func() (parked bool) {
		check(b.pool.QueryRow(b.t.Context(), `SELECT count(*) > 20 FROM oncebox.outbox_parked`).Scan(&parked))
		return parked
	}, "no events are parked")
	b.trap(pick(b.random, syscall.SIGKILL, syscall.SIGSTOP))
}

func (b *bed) terminate() {
	for range 5 {
		pause(b.random, lease/3)
		b.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1`, pick(b.random, reader, relay))
	}
}

// lock blocks the topic for longer than a lease. Behind an open producer it never gets the lock, but others queue behind it.
func (b *bed) lock() {
	_, err := b.pool.Exec(b.t.Context(), `SET LOCAL lock_timeout = 1500; LOCK watermill_orders; SELECT pg_sleep(1.5)`)
	if err != nil {
		require.ErrorContains(b.t, err, "55P03")
	}
}
