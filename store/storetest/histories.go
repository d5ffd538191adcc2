package storetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// SeedVariable names the environment variable that repeats a random history.
const SeedVariable = "ONCEBOX_SEED"

// Histories runs random histories on the backend that open makes and compares them with
// the model. A failure prints the seed; set ONCEBOX_SEED to repeat it.
func Histories(t *testing.T, open func(t *testing.T) Backend) { runAlone(t, open, histories()) }

func histories() []fact {
	return []fact{
		{"one after another agrees with the model", withUnits | withLetters, func(t *testing.T, b bench) {
			seed := seedOf(t)
			for round := range uint64(5) {
				if round > 0 {
					b.Backend = b.another(t)
				}
				h := newHistory(t, b.Backend, seed+round)
				for range 300 {
					h.step()
				}
				h.compare()
			}
		}},
		{"many at once have one effect each", withUnits | withLetters, func(t *testing.T, b bench) { manyAtOnce(t, b, seedOf(t)) }},
	}
}

// seedOf is the seed of random histories, which a failure prints.
func seedOf(t *testing.T) uint64 {
	t.Helper()
	seed := uint64(1)
	if given, err := strconv.ParseUint(os.Getenv(SeedVariable), 10, 64); err == nil {
		seed = given
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("repeat with %s=%d", SeedVariable, seed)
		}
	})
	return seed
}

// history is one random run: the backend, the model, and the units that are open.
type history struct {
	bench
	model  *model
	random *rand.Rand
	claims []store.Claim
	open   map[dedup.ClaimID]store.Unit
	writes int

	together bool // the store takes batches
	batches  []*openBatch
}

func newHistory(t *testing.T, backend Backend, seed uint64) *history {
	t.Helper()
	h := &history{
		bench: bench{Backend: backend, t: t}, model: newModel(),
		random: rand.New(rand.NewPCG(seed, 1)), open: make(map[dedup.ClaimID]store.Unit),
	}
	_, h.together = backend.Inbox.(store.Batches)
	now, err := backend.Inbox.Now(t.Context())
	require.NoError(t, err)
	for _, name := range []string{"billing", "shipping"} {
		for i := range 5 {
			key := dedup.Key{Scope: "tenant", ID: fmt.Sprint(i)}
			if i > 2 {
				key.At = now.Add(-time.Duration(i*i) * day)
			}
			h.claims = append(h.claims, claimFor(t, store.Consumer{Name: name, Retention: day}, key))
		}
	}
	return h
}

// step runs one random operation on the backend and the model, and compares the results.
func (h *history) step() {
	h.t.Helper()
	if h.together && h.random.IntN(3) == 0 {
		h.stepOfBatches()
		return
	}
	h.stepOfUnits()
}

func (h *history) stepOfUnits() {
	h.t.Helper()
	claim := h.claims[h.random.IntN(len(h.claims))]
	unit, ours := h.open[claim.ID]
	switch action := h.random.IntN(10); {
	case ours && action < 3:
		value := h.value()
		h.write(unit, value)
		h.model.write(claim.ID, value)
	case ours && action < 6:
		require.NoError(h.t, unit.Commit(h.t.Context()))
		h.model.commit(claim.ID)
		delete(h.open, claim.ID)
	case ours && action < 8:
		require.NoError(h.t, unit.Rollback(h.t.Context()))
		h.model.rollback(claim.ID)
		delete(h.open, claim.ID)
	case action < 8:
		h.begin(claim)
	default:
		class := dedup.ClassTransient
		if action == 9 && h.random.IntN(3) == 0 {
			class = dedup.ClassPermanent
		}
		h.fail(claim, class)
	}
}

// value returns a new value to write.
func (h *history) value() string {
	h.writes++
	return fmt.Sprint("write ", h.writes)
}

func (h *history) begin(claim store.Claim) {
	h.t.Helper()
	wanted := h.model.begin(claim.ID)
	unit, held, err := h.Inbox.Begin(h.t.Context(), claim)
	require.NoError(h.t, err)
	if wanted == "" {
		require.Nil(h.t, held)
		h.open[claim.ID] = unit
		return
	}
	require.Nil(h.t, unit)
	require.Equal(h.t, wanted, held.Record.Status)
}

func (h *history) fail(claim store.Claim, class dedup.Class) {
	h.t.Helper()
	attempts, status, buried := h.model.fail(claim.ID, class)
	settled, err := h.Inbox.Fail(h.t.Context(), failure(claim, class))
	require.NoError(h.t, err)
	require.Equal(h.t, attempts, settled.Attempts)
	require.Equal(h.t, buried, settled.Buried)
	if status == "" {
		require.Nil(h.t, settled.Held)
		return
	}
	require.Equal(h.t, status, settled.Held.Record.Status)
}

// compare ends open units and compares the final state with the model.
func (h *history) compare() {
	h.t.Helper()
	for id, unit := range h.open {
		require.NoError(h.t, unit.Rollback(h.t.Context()))
		h.model.rollback(id)
	}
	for _, b := range h.batches {
		h.undo(b)
	}
	h.written(h.model.written...)
	for _, claim := range h.claims {
		unit, held, err := h.Inbox.Begin(h.t.Context(), claim)
		require.NoError(h.t, err)
		var status dedup.Status
		if held != nil {
			status = held.Record.Status
		} else {
			require.NoError(h.t, unit.Rollback(h.t.Context()))
		}
		require.Equal(h.t, h.model.status[claim.ID], status)
	}
	buried := 0
	for _, name := range []string{"billing", "shipping"} {
		letters, err := h.Letters.Letters(h.t.Context(), name, 100)
		require.NoError(h.t, err)
		buried += len(letters)
	}
	require.Equal(h.t, h.model.buried, buried)
}

// manyAtOnce lets workers handle the same few keys, one by one or in batches, with random failures
// until each key is finished, and then counts effects.
func manyAtOnce(t *testing.T, b bench, seed uint64) {
	const workers, keys = 12, 8
	claims := make([]store.Claim, keys)
	for i := range claims {
		claims[i] = claimOf(t, fmt.Sprint(i))
	}
	_, together := b.Inbox.(store.Batches)
	var team sync.WaitGroup
	for worker := range workers {
		team.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(worker)))
			if together && worker%2 == 0 {
				if err := batchUntilDone(context.WithoutCancel(t.Context()), b, claims, random); err != nil {
					t.Errorf("seed %d: %v", seed, err)
				}
				return
			}
			for _, i := range random.Perm(keys) {
				if err := handleUntilDone(context.WithoutCancel(t.Context()), b, claims[i], random); err != nil {
					t.Errorf("seed %d: %v", seed, err)
				}
			}
		})
	}
	team.Wait()
	var wanted []string
	for _, claim := range claims {
		if b.meet(claim).Record.Status == dedup.Completed {
			wanted = append(wanted, claim.ID.String())
		}
	}
	b.written(wanted...)
	require.Len(t, b.letters(), keys-len(wanted), "a key is either an effect or a dead letter")
}

func handleUntilDone(ctx context.Context, b bench, claim store.Claim, random *rand.Rand) error {
	for {
		unit, held, err := b.Inbox.Begin(ctx, claim)
		if err != nil {
			return err
		}
		if held != nil {
			if held.Record.Status.Terminal() {
				return nil
			}
			continue
		}
		if err := b.Write(unit.Context(ctx), claim.ID.String()); err != nil {
			return err
		}
		switch random.IntN(4) {
		case 0:
			if err := unit.Rollback(ctx); err != nil {
				return err
			}
		case 1:
			if err := unit.Rollback(ctx); err != nil {
				return err
			}
			if _, err := b.Inbox.Fail(ctx, failure(claim, dedup.ClassTransient)); err != nil {
				return err
			}
		default:
			if err := unit.Commit(ctx); err != nil {
				return err
			}
		}
	}
}

// model is a minimal reference store.
type model struct {
	status   map[dedup.ClaimID]dedup.Status // missing: free
	pending  map[dedup.ClaimID][]string
	attempts map[dedup.ClaimID]int
	written  []string
	buried   int
}

func newModel() *model {
	return &model{
		status:   make(map[dedup.ClaimID]dedup.Status),
		pending:  make(map[dedup.ClaimID][]string),
		attempts: make(map[dedup.ClaimID]int),
	}
}

// begin returns the status of what is held, empty when the claim is taken now.
func (m *model) begin(id dedup.ClaimID) dedup.Status {
	held := m.status[id]
	if held == "" {
		m.status[id] = dedup.Processing
	}
	return held
}

func (m *model) write(id dedup.ClaimID, value string) { m.pending[id] = append(m.pending[id], value) }

func (m *model) commit(id dedup.ClaimID) {
	m.status[id] = dedup.Completed
	m.written = append(m.written, m.pending[id]...)
	delete(m.pending, id)
}

func (m *model) rollback(id dedup.ClaimID) {
	delete(m.status, id)
	delete(m.pending, id)
}

// fail counts, and buries a free claim at the last attempt of three.
func (m *model) fail(id dedup.ClaimID, class dedup.Class) (attempts int, held dedup.Status, buried bool) {
	m.attempts[id]++
	attempts = m.attempts[id]
	if !class.After(attempts, 3).Final() {
		return attempts, "", false
	}
	if held := m.status[id]; held != "" {
		return attempts, held, false
	}
	m.status[id] = dedup.Failed
	m.buried++
	return attempts, "", true
}
