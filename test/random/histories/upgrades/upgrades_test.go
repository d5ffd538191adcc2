package upgrades

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/test/random/rig/release"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

func TestUpgrades_KeepTheBooksOfTheLastRelease(t *testing.T) {
	t.Parallel()
	last, err := release.Last(t.Context())
	require.NoError(t, err)
	for name, from := range map[string]string{"from the release": last, "this tree alone": ""} {
		t.Run(name, func(t *testing.T) {
			var out strings.Builder
			config := Config{From: from, Histories: extent.Of(6, 30), Seed: extent.Seed(t), Beds: 6}
			err := Run(t.Context(), config, &out)
			require.NoError(t, err, out.String())
			require.True(t, strings.HasSuffix(out.String(), fmt.Sprintf("\nUPGRADES histories=%d broke=0\n", config.Histories)), out.String())
		})
	}
}

func parse(t *testing.T, text string) script.Story {
	t.Helper()
	s, err := script.Parse(text, verbs)
	require.NoError(t, err)
	return s
}

func TestUpgrades_TakeOutWhatTheReleaseGetsWrong(t *testing.T) {
	t.Parallel()
	r := openThisTree(t)
	r.alone = false // it stands in for the release too
	found, err := r.compare(t.Context(), r.beds[0], parse(t, "consumer billing; send m1; upgrade all; send m2 alias; send m3"), 2)
	require.NoError(t, err)
	require.Equal(t, "consumer billing; send m1; upgrade all; send m3", found.story.String())
	require.NoError(t, found.wrong)
	require.Nil(t, found.fault)
}

func TestJudge_NoticesEachDifference(t *testing.T) {
	t.Parallel()
	s := parse(t, "consumer payments; send m1; send m1; send m2 scan")
	all := []sent{{s[1], "m1/0"}, {s[2], "m1/1"}, {s[3], "m2/2"}}
	booking, charge := item{0, "payments", "OrderPlaced", "m1", all[0].cents()}, item{0, "payments", charged, "m1", all[0].cents()}
	duplicate, foreign := leftover{0, "payments", "m1/1", ""}, leftover{0, "payments", "m2/2", ""}
	alone := books{all, []item{booking, charge}, []leftover{duplicate, foreign}}
	require.Empty(t, alone.faults(s[:1]))
	require.Nil(t, books{all, alone.items, []leftover{foreign}}.differs(alone, s[:1]), "a duplicate need not be kept")
	for verdict, upgraded := range map[string]books{
		"missing":  {all, []item{charge}, alone.leftovers},
		"surplus":  {all, []item{booking, charge, charge}, alone.leftovers},
		"piled up": {all, alone.items, []leftover{foreign, {0, "payments", "m1/0", ""}}},
		"not kept": {all, alone.items, []leftover{duplicate}},
	} {
		require.ErrorContains(t, upgraded.differs(alone, s[:1]), verdict)
	}
}

func TestStory_IsReplayedAsItIsPrinted(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		require.Equal(t, draw(seed).String(), parse(t, draw(seed).String()).String())
	}
}
