package triage

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

func TestProcesses_AreNamedWhileTheyCannotWork(t *testing.T) {
	t.Parallel()
	now := time.Now()
	ago := func(seconds time.Duration) time.Time { return now.Add(-seconds * time.Second) }
	well := servicestate.Reader{Host: "well", Began: ago(9000), Seen: ago(60)}
	beside := func(other servicestate.Reader) servicestate.Standing {
		other.ID, other.Host = "2", "shop-2"
		return servicestate.Standing{Alive: ago(60), Readers: []servicestate.Reader{well, other}}
	}
	const silent = `its process on "shop-2" has been silent for 1m15s: it was killed, or can't reach the database`
	for name, c := range map[string]struct {
		servicestate.Standing
		says string
	}{
		"a function":              {servicestate.Standing{}, ""},
		"a deployment's gap":      {servicestate.Standing{Alive: ago(100)}, ""},
		"all are gone":            {servicestate.Standing{Alive: ago(101), Readers: []servicestate.Reader{{Began: ago(900), Seen: ago(101)}}}, "has had no process for 1m41s"},
		"one is late":             {beside(servicestate.Reader{Began: ago(900), Seen: ago(74)}), ""},
		"one is silent":           {beside(servicestate.Reader{Began: ago(900), Seen: ago(75)}), silent},
		"one's beat is late":      {beside(servicestate.Reader{Began: ago(900), Seen: ago(34), Beats: true}), ""},
		"one has stopped beating": {beside(servicestate.Reader{Began: ago(900), Seen: ago(35), Beats: true}), strings.Replace(silent, "1m15s", "35s", 1)},
		"of an earlier release":   {beside(servicestate.Reader{Seen: ago(119)}), ""},
		"one is long gone":        {beside(servicestate.Reader{Began: ago(9000), Seen: ago(3600)}), ""},
		"one has missed a look":   {beside(servicestate.Reader{Began: ago(900), Seen: ago(60), Failed: now, Failures: 1}), ""},
		"one has lost its broker": {beside(servicestate.Reader{Began: ago(9000), Seen: ago(7200), Failed: ago(5), Failures: 2}), `its process on "shop-2" has had no answer from the broker for 2h0m0s`},
		"one is replaced":         {servicestate.Standing{Alive: now, Readers: []servicestate.Reader{{Began: ago(900), Seen: ago(80)}, {Began: ago(70), Seen: now}}}, ""},
	} {
		said, named := "", make(map[string]bool)
		for _, need := range ofProcesses("billing", c.Standing, now, named) {
			said += need.What
		}
		for _, need := range ofProcesses("mailer", c.Standing, now, named) {
			require.Equal(t, NoProcess, need.Kind, "a process is named once")
		}
		require.Equal(t, c.says, said, name)
	}
}

func TestTimeouts_AreNamedIfTheirShareHasRisen(t *testing.T) {
	t.Parallel()
	now := time.Unix(60_000, 0)
	for name, c := range map[string]struct {
		series string // in its stored form, the newest minute first
		rises  bool
	}{
		"two":            {`{"failed":[2]}`, false},
		"three":          {`{"handled":[1000],"failed":[1,1,1]}`, true},
		"as ever":        {`{"handled":[90,0,0,0,0,0,0,0,0,0,0,0,0,0,0,9],"failed":[10,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1]}`, false},
		"a larger share": {`{"handled":[60,0,0,0,0,0,0,0,0,0,0,0,0,0,0,9],"failed":[40,0,0,0,0,0,0,0,0,0,0,0,0,0,0,1]}`, true},
		"over":           {`{"handled":[90],"failed":[0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,50]}`, false},
	} {
		f := Facts{Whole: store.Overview{Now: now}}
		require.NoError(t, json.Unmarshal([]byte(`{"minute":1000,"series":{"billing":{"failed":[9]},"`+servicestate.TrafficSaga+`checkout":`+c.series+`}}`), &f.traffic))
		needs := f.ofTimeouts()
		require.Equal(t, c.rises, len(needs) == 1 && needs[0].Whose == "checkout", name)
		require.LessOrEqual(t, len(needs), 1, name)
	}
}
