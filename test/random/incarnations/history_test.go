package incarnations

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/extent"
)

func TestIncarnations_NothingIsLostDoubledReorderedOrPaidTwice(t *testing.T) {
	for stream, on := range []string{"NATS", "Kafka", "Postgres"} {
		for first := range extent.Of(1, len(faults)) {
			t.Run(fmt.Sprint(on, "/", first), func(t *testing.T) {
				t.Parallel()
				h := beginHistory(t, on, mathrand.New(mathrand.NewPCG(extent.Seed(t), uint64(stream*len(faults)+first))))
				h.play(faults[len(faults)-1-first])
				for range 2 {
					h.play(faults[h.random.IntN(len(faults))])
				}
				h.judge()
			})
		}
	}
}

// history is a service of two processes under traffic.
type history struct {
	t         *testing.T
	random    *mathrand.Rand
	db        *database
	shop      shop
	log       *os.File
	processes [2]*child.Process
	endings   int  // of processes
	mayLose   bool // a fault may have lost writes

	stopSending func()
	sent        []Changed

	mu       sync.Mutex // guards payments
	payments []string
	// unseen are the payments that a snapshot has lost while a process ended. Nothing tells that from a restart; see package restore.
	unseen []string
}

func beginHistory(t *testing.T, on string, random *mathrand.Rand) *history {
	h := &history{t: t, random: random, db: startDatabase(t)}
	bank := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.payments = append(h.payments, request.URL.Path)
	}))
	t.Cleanup(bank.Close)
	h.shop = shop{DSN: h.db.dsn, Broker: on, Topic: "changes_" + strings.ToLower(rand.Text()[:8]), Bank: bank.URL}
	var err error
	h.log, err = os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() {
		if _ = h.log.Close(); t.Failed() {
			t.Log(h.logged())
		}
	})
	send := producerFor(t, h.shop, h.db)
	for slot := range h.processes {
		h.startProcess(slot)
		await.True(t, patience, lookEvery, func() bool { return strings.Count(h.logged(), "service has started") > slot }, "no start")
	}
	sending, stop := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for number := 1; deadline.Sleep(sending, 40*time.Millisecond); number++ {
			if change := (Changed{number, fmt.Sprint("account", number%5)}); send(t.Context(), change) == nil {
				h.sent = append(h.sent, change)
			}
		}
	})
	h.stopSending = func() { stop(); sender.Wait() }
	t.Cleanup(h.stopSending)
	await.True(t, patience, lookEvery, func() bool { return len(h.paid()) > 0 }, "nothing is paid")
	return h
}

func (h *history) logged() string {
	text, _ := os.ReadFile(h.log.Name())
	return string(text)
}

func (h *history) paid() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.payments)
}

func (h *history) startProcess(slot int) {
	command := child.Self(h.t.Context(), child.JSON(shopVariable, h.shop))
	command.Stderr = h.log
	process, err := child.Start(command)
	require.NoError(h.t, err)
	h.t.Cleanup(func() { process.End(syscall.SIGKILL) })
	h.processes[slot] = process
}

// passTime lets up to three seconds pass, in which each process may be killed or stopped, and started again. It also replaces a process
// whose start has met an outage.
func (h *history) passTime() {
	for slot, process := range h.processes {
		deadline.Sleep(h.t.Context(), time.Duration(h.random.IntN(4)*h.random.IntN(500))*time.Millisecond)
		if signals, drawn := []os.Signal{syscall.SIGKILL, syscall.SIGTERM}, h.random.IntN(8); drawn < len(signals) {
			fmt.Fprintln(h.log, "==", signals[drawn], slot)
			process.End(signals[drawn])
		}
		h.replaceIfEnded(slot)
	}
}

func (h *history) replaceIfEnded(slot int) {
	if h.processes[slot].Ended() {
		h.endings++
		h.startProcess(slot)
	}
}

func (h *history) play(next fault) {
	fmt.Fprintln(h.log, "== preparing a", next.name)
	paidBefore, endingsBefore := len(h.paid()), h.endings
	next.strike(h.db, h.passTime)
	fmt.Fprintln(h.log, "==", next.name)
	paidAtLoss := h.paid()
	h.mayLose = h.mayLose || next.loses
	if h.passTime(); next.name == snapshotInPlace && h.endings > endingsBefore {
		h.unseen = append(h.unseen, paidAtLoss[paidBefore:]...)
	}
}

func (h *history) judge() {
	h.stopSending()
	if h.shop.Broker == "Postgres" { // its messages are lost with the database
		h.sent = rowsOf[Changed](h.db, `SELECT change.* FROM watermill_`+h.shop.Topic+`, json_to_record(convert_from(payload, 'UTF8')::json) AS change (number int, account text)`)
	}
	var booked []Changed
	await.True(h.t, patience, 10*lookEvery, func() bool {
		for slot := range h.processes {
			h.replaceIfEnded(slot)
		}
		booked = rowsOf[Changed](h.db, `SELECT number, account FROM booked ORDER BY place`)
		return !slices.ContainsFunc(h.sent, func(change Changed) bool { return !slices.Contains(booked, change) })
	}, "changes are lost")
	latest := make(map[string]int)
	for _, change := range booked {
		assert.Greater(h.t, change.Number, latest[change.Account], "a change is doubled or reordered")
		latest[change.Account] = change.Number
	}
	paid := slices.Sorted(slices.Values(h.paid()))
	for i, payment := range paid[1:] {
		assert.False(h.t, payment == paid[i] && !slices.Contains(h.unseen, payment), "%s is paid twice", payment)
	}
	if !h.mayLose {
		assert.NotContains(h.t, h.logged(), "has lost writes")
	}
	h.t.Logf("%d changes, %d payments of which %d are repeated, %d ended processes", len(booked), len(paid), len(paid)-len(slices.Compact(paid)), h.endings)
}
