package engine_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/store"
)

// scenario is a situation in which each call of the store is made to fail, in each way.
type scenario struct {
	name string
	ways way
	with []option
	// given prepares the bed, without faults.
	given func(*bed)
	send  []message
	// parks means that any fault may leave a message to an operator. Elsewhere only refusals may, which count as attempts, and
	// whatever lets a lease run out, or keeps the result of its run from the store.
	parks bool
	// marks means that it is about messages that may kill their process. Elsewhere, their marks are routine.
	marks bool
}

// TestFaults_NoMessageIsLostOrDoubled plays each scenario without a fault to learn its calls, and then once for each call and fault.
func TestFaults_NoMessageIsLostOrDoubled(t *testing.T) {
	methods, reasons, plays, all := map[string]bool{}, map[any]bool{}, 0, 0
	for _, s := range scenarios() {
		all += len(s.ways.each())
		t.Run(s.name, func(t *testing.T) {
			for _, by := range s.ways.each() {
				t.Run(by.String(), func(t *testing.T) {
					healthy := s.play(t, by, call{}, fault{})
					for reason := range healthy.reasons.Range {
						reasons[reason] = true
					}
					for _, at := range healthy.calls {
						methods[at.method] = true
						for _, f := range s.faultsAt(at) {
							s.play(t, by, at, f)
						}
					}
					plays++
				})
			}
		})
	}
	if plays < all { // some have failed, or were not selected
		return
	}
	for reason := 1; reason <= engine.AckReasons; reason++ {
		require.True(t, reasons[reason], "no scenario has reason %d for an ack", reason)
	}
	for _, method := range usedMethods() {
		require.True(t, methods[method], "no scenario calls %s", method)
	}
}

// faultsAt leaves out what other calls or scenarios repeat.
func (s scenario) faultsAt(at call) []fault {
	ofWrites := faultsOfWrites[:extent.Of(3, len(faultsOfWrites))]
	switch isMark := strings.HasPrefix(at.method, "Marking."); {
	case at.kind == routine || isMark && !s.marks:
		if at.number == 1 {
			return []fault{outage}
		}
	case at.number > extent.Of(1, 3) && !isMark:
	case at.method == "Deferring.TakeDeferred":
		return []fault{lostAnswer}
	case at.kind == reads:
		return faultsOfReads
	case at.kind == commits:
		return append([]fault{lostCommit}, ofWrites...)
	default:
		return ofWrites
	}
	return nil
}

// play lets a fault befall one call, delivers until all has come to rest, and judges. In a batch, the messages have neighbours.
func (s scenario) play(t *testing.T, by way, at call, f fault) (played *bed) {
	t.Helper()
	simulated(t, by, func(b *bed) {
		if played = b; s.given != nil {
			s.given(b)
			b.stop()
		}
		send := s.send
		if by&(batches|ahead) != 0 {
			send = slices.Concat([]message{{id: "before"}}, send, []message{{id: "after"}})
		}
		b.failAt(at, f)
		b.send(send...)
		b.stop()
		b.judgeEffects()
		b.judgeRecords()
		inDoubt := by&leasing != 0 && (f.kills || f.lasts || f.stops && (at.method == "ProviderCalls.Calls" || at.method == "Records.SettleRecord"))
		b.judgeFates(f.refuses() || inDoubt || s.parks && b.struck)
		if counted, failures := b.counted.Load(), b.failures.Load(); counted > failures && !f.refuses() {
			b.wrong("%d attempts are counted for %d failures", counted, failures)
		}
		if len(b.wrongs) > 0 {
			b.wrongs = []string{fmt.Sprintf("with %s at %v: %s; the calls were %v", f.name, at, strings.Join(b.wrongs, "; "), b.calls[:min(len(b.calls), 60)])}
		}
	}, s.with...)
	return played
}

// usedMethods returns all that the engine may ask of a store before an ack.
func usedMethods() []string {
	all := []string{"Staleness.NoteStale", "Lifecycle.PeekClaim", "Lifecycle.Contract", "Contracts.Contracts", "Watched.Overview", "ReportFinder.FindReports"}
	for _, role := range []reflect.Type{
		reflect.TypeFor[store.Inbox](), reflect.TypeFor[store.Unit](), reflect.TypeFor[store.Onward](), reflect.TypeFor[store.Batches](),
		reflect.TypeFor[store.Batch](), reflect.TypeFor[store.Records](), reflect.TypeFor[store.ProviderCalls](), reflect.TypeFor[store.Answering](),
		reflect.TypeFor[store.RecordUnit](), reflect.TypeFor[store.Deferring](), reflect.TypeFor[store.BatchDeferring](), reflect.TypeFor[store.Marking](),
		reflect.TypeFor[store.Versioned](), reflect.TypeFor[store.Forgetting](), reflect.TypeFor[store.Distrusting](), reflect.TypeFor[store.Drops](),
	} {
		for method := range role.Methods() {
			if of := method.Type; of.NumIn() > 0 && of.In(0) == reflect.TypeFor[context.Context]() && of.Out(of.NumOut()-1) == reflect.TypeFor[error]() {
				all = append(all, role.Name()+"."+method.Name)
			}
		}
	}
	return all
}
