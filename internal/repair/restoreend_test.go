package repair_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store/memory"
)

func TestEndRestore_SaysWhatIsLeftOfACheckOrASign(t *testing.T) {
	t.Parallel()
	check := servicestate.Check{Home: "1.1 15 7 2 100.000 aa", Rereading: []string{"billing"}}
	for name, c := range map[string]struct {
		state     servicestate.Restore
		isRefused bool
		says      string
	}{
		"a check":                   {servicestate.Restore{Check: check}, true, "try again once they have checked it"},
		"a check during a restore":  {servicestate.Restore{Open: true, Check: check}, true, `let the services of ["billing"] run first`},
		"a sign during a restore":   {servicestate.Restore{Open: true, Sign: "a copy"}, false, "begin again"},
		"a sign, and a check of it": {servicestate.Restore{Open: true, Sign: "a copy", Check: check}, true, "begin again"},
	} {
		st := roles.Of(memory.New())
		require.NoError(t, servicestate.Record[servicestate.Restore](servicestate.NameRestore).Save(t.Context(), st, c.state, 0))
		if ended, err := (repair.EndRestore{}).Plan(t.Context(), st); c.isRefused {
			require.ErrorIs(t, err, repair.ErrUnchecked, name)
			require.ErrorContains(t, err, c.says, name)
		} else {
			require.NoError(t, err, name)
			require.Contains(t, ended.Left.String(), c.says, name)
		}
	}
}
