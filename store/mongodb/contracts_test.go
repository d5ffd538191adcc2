package mongodb_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

func TestContracts_NoteWhoHasRunUnderTheReleaseWithoutContracts(t *testing.T) {
	t.Parallel()
	db := unsettled(t)
	upgraded := func(prepares bool) []store.Contract {
		st := open(t, db, mongodb.Config{})
		require.NoError(t, st.SaveSagaRules(t.Context(), store.Consumer{Name: "checkout", Retention: time.Hour}, 1, []byte(`[]`)))
		if prepares {
			require.NoError(t, st.Prepare(t.Context()))
		}
		all, err := st.Contracts(t.Context())
		require.NoError(t, err)
		return all
	}
	for _, prepares := range []bool{false, true} {
		unsettle(t, db)
		require.Equal(t, []store.Contract{{Consumer: "checkout", Revision: 1, Terms: []byte(`{"reading":"lenient"}`)}}, upgraded(prepares))
	}
	unsettle(t, db)
	require.NoError(t, db.CreateCollection(t.Context(), "oncebox_stale"))
	require.Empty(t, upgraded(true), "release e0af4f26 has prepared it")
}
