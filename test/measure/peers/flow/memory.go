package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/oncebox/oncebox/store/postgres"
)

// memoryBatch makes a million messages a matter of a minute. It widens the window, so single messages need less.
const memoryBatch = 100

// heap is in MB.
type heap struct {
	live float64 // at the end of a garbage collection
	used float64 // with the garbage that GOGC allows
}

// measureMemory reads a backlog from Kafka in which one key is stuck, and has every other message of the first
// partition. Without Defer that partition stands once its window is full. Its figure is the larger peak of the live heap.
func (b *bench) measureMemory(ctx context.Context, out io.Writer) error {
	p := newPlan(b.backlog, b.partitions)
	stuck := func(n int) bool { return n%(2*b.partitions) == 0 }
	p.key = withOwnKey(p.key, stuck)
	fmt.Fprintf(os.Stderr, "memory: %d messages …\n", p.messages)
	topic, err := b.filledTopic(ctx, p)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\nA backlog of %d messages of %d bytes, Batch: %d; one key with 1 in %d of them is stuck. Peaks above the heap before.\n",
		p.messages, payloadSize, memoryBatch, 2*b.partitions)
	table := newTable(out, "\thandled, at least\tin\tlive heap, MB\twith garbage, MB")
	most := 0.0
	for _, w := range []wiring{withLanes, withBoth} {
		if p.mayWait = stuck; !w.deferred {
			p.mayWait = func(n int) bool { return n%b.partitions == 0 }
		}
		began := time.Now()
		peak, err := b.peakHeap(ctx, p, w, topic)
		if err != nil {
			return fmt.Errorf("%v: %w", w, err)
		}
		most = max(most, peak.live)
		fmt.Fprintf(table, "%v\t%d\t%v\t%.0f\t%.0f\t\n", w, p.awaited(), time.Since(began).Round(time.Second), peak.live, peak.used)
	}
	b.note("memory", "%.0fMB", most)
	return table.Flush()
}

func (b *bench) peakHeap(ctx context.Context, p plan, w wiring, topic string) (peak heap, err error) {
	t, err := b.newTurn(ctx, p, w, true)
	if err != nil {
		return peak, err
	}
	defer func() { err = errors.Join(err, t.close(ctx)) }()
	t.topic = topic
	sub, err := t.kafkaSubscriber(memoryBatch)
	if err != nil {
		return peak, err
	}
	endWatch := watchHeap()
	stop, err := t.routeClaimed(ctx, sub, settings(), func(ctx context.Context, n int, row []any) error {
		if n == 0 {
			return errLater
		}
		return postgres.Queue(ctx, t.insert, row...)
	})
	if err != nil {
		return endWatch(), err
	}
	_, err = t.reach(ctx, p.awaited())
	peak = endWatch() // the books take memory, too
	if err := errors.Join(err, t.drain(ctx), stop()); err != nil {
		return peak, err
	}
	_, err = b.enter(ctx, t, w.String())
	return peak, err
}

// watchHeap returns what ends the watch, and tells how far the heap has grown meanwhile.
func watchHeap() (end func() heap) {
	runtime.GC()
	runtime.GC() // pools keep things for one more
	before := readHeap().live
	var peak heap
	look := func() {
		now := readHeap()
		peak = heap{live: max(peak.live, now.live-before), used: max(peak.used, now.used-before)}
	}
	ended := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); ; look() {
			select {
			case <-tick:
			case <-ended:
				return
			}
		}
	})
	return func() heap {
		close(ended)
		watching.Wait()
		runtime.GC()
		look()
		return peak
	}
}

func readHeap() heap {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(samples)
	return heap{live: float64(samples[0].Value.Uint64()) / 1e6, used: float64(samples[1].Value.Uint64()) / 1e6}
}
