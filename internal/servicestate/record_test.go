package servicestate_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

type count struct{ N int }

const counter servicestate.Record[count] = " counter"

func TestChange_BeginsAgainAfterAFasterSave(t *testing.T) {
	t.Parallel()
	st := roles.Of(memory.New())
	value, revision, err := counter.Change(t.Context(), st, func(c *count) error {
		if c.N == 0 {
			require.NoError(t, counter.Save(t.Context(), st, count{10}, 0))
		}
		c.N++
		return nil
	})
	require.NoError(t, err)
	require.Equal(t, count{11}, value)
	require.EqualValues(t, 2, revision)
}

func TestChange_SavesNeitherAFailedNorAnEmptyEdit(t *testing.T) {
	t.Parallel()
	st, refused := roles.Of(memory.New()), errors.New("refused")
	_, _, err := counter.Change(t.Context(), st, func(c *count) error { c.N++; return refused })
	require.ErrorIs(t, err, refused)
	_, revision, err := counter.Change(t.Context(), st, func(*count) error { return nil })
	require.NoError(t, err)
	require.Zero(t, revision)
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

type stoppedClock struct{ *memory.Store }

func (stoppedClock) Now(context.Context) (time.Time, error) { return noon, nil }

type neverListed struct{ *memory.Store }

func (neverListed) Contracts(context.Context) ([]store.Contract, error) {
	return nil, errors.New("all rows were read")
}

func TestRecords_KeepTheirBytesAndAreNoConsumers(t *testing.T) {
	t.Parallel()
	ctx, st := t.Context(), memory.New()
	billing := store.Contract{Consumer: "billing", Revision: 1, Terms: []byte(`{}`)}
	require.NoError(t, st.SaveContract(ctx, billing))
	require.NoError(t, servicestate.DeclareRestore(ctx, roles.Of(neverListed{st}), noon, true))
	require.NoError(t, destination.NoteCall(ctx, roles.Of(stoppedClock{st})))
	last, err := destination.Read(ctx, roles.Of(st))
	require.NoError(t, err)
	require.NoError(t, last.Replace(ctx, destination.Broker{Kind: destination.NATS}, noon))
	_, err = servicestate.ChangeLifecycle(ctx, roles.Of(neverListed{st}), func(s servicestate.Lifecycle) { s.Paused["billing"] = noon })
	require.NoError(t, err)
	state, err := servicestate.ReadLifecycle(ctx, roles.Of(neverListed{st}))
	require.NoError(t, err)
	require.EqualValues(t, 1, state.Revision)

	rows, err := st.Contracts(ctx)
	require.NoError(t, err)
	home, err := st.Home(ctx)
	require.NoError(t, err)
	stored := make(map[string]string)
	for _, row := range rows {
		stored[row.Consumer] = string(row.Terms)
	}
	require.Equal(t, map[string]string{
		" lifecycle": `{"paused":{"billing":"2026-01-02T12:00:00Z"}}`,
		" outbox":    `{"publishes_to":{"kind":"NATS"},"publishes_since":"2026-01-02T12:00:00Z"}`,
		" restore":   `{"distrusted_until":"2026-01-02T12:00:00Z","open":true,"home":"` + home + `"}`,
		" scheduled": `{"last_call":"2026-01-02T12:00:00Z"}`,
		"billing":    `{}`,
	}, stored)
	consumers, err := servicestate.ConsumerContracts(ctx, st)
	require.NoError(t, err)
	require.Equal(t, []store.Contract{billing}, consumers)
}
