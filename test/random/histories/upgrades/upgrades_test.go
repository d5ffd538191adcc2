package upgrades

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// releases returns those of the Makefile that have a service.
func releases(t *testing.T) (commits []string) {
	t.Helper()
	makefile, err := os.ReadFile("../../../../Makefile")
	require.NoError(t, err)
	line := regexp.MustCompile(`(?m)^RELEASES := (.*)`).FindSubmatch(makefile)
	require.NotNil(t, line)
	for commit := range strings.FieldsSeq(string(line[1])) {
		found, err := exec.CommandContext(t.Context(), "git", "ls-tree", "--full-tree", commit, "service.go").Output()
		require.NoError(t, err, "it takes a full clone")
		if len(found) > 0 {
			commits = append(commits, commit)
		}
	}
	require.NotEmpty(t, commits)
	return commits
}

func TestUpgrades_KeepTheBooksOfEachRelease(t *testing.T) {
	t.Parallel()
	for _, release := range append(releases(t), "") {
		t.Run(cmp.Or(release, "this tree alone"), func(t *testing.T) {
			var out strings.Builder
			config := Config{From: release, Histories: extent.Of(6, 30), Seed: extent.Seed(t), Beds: 6}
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

// The release e0af4f26 has broken programs of a31056e4 in these ways.
func TestUpgrades_FindTheBreaksOfARelease(t *testing.T) {
	t.Parallel()
	r := &run{Config: Config{From: "a31056e4", To: "e0af4f26", Histories: 1, Beds: 1}}
	closeAll, err := r.open(t.Context())
	require.NoError(t, err)
	t.Cleanup(closeAll)
	for _, c := range []struct{ name, story, fault string }{
		{"another header", "consumer billing; send m1; upgrade all migrate; send m2 event_type alias", `missing: OrderPlaced m2 .* has no handler`},
		{"foreign types", "consumer billing; send m1; upgrade all; send m2 scan; rollback all", `piled up: m2/1 of billing`},
		{"two structs", "consumer billing; consumer shipping unnamed; send m1 nameless; upgrade all; send m2 nameless", `missing: .* names no type`},
		{"a repeated member", "consumer billing; send m1; quiet; upgrade all migrate; send m2 repeated", `missing: .* twice`},
		{"a rotated key", "consumer payments; send m1; upgrade all; send m2 unanswered; rotate", `missing: OrderPlaced m2 .* credentials`},
		{"equal keys of sagas", "consumer selling; send m1; send m1 abroad; upgrade all; send m2; send m2 abroad", `missing: charge m2 of selling`},
	} {
		t.Run(c.name, func(t *testing.T) {
			found, err := r.compare(t.Context(), r.beds[0], parse(t, c.story), 1)
			require.NoError(t, err)
			require.NoError(t, found.wrong)
			require.NotNil(t, found.fault)
			require.Regexp(t, c.fault, found.fault.Error())
		})
	}
	t.Run("what the release gets wrong is taken out", func(t *testing.T) {
		found, err := r.compare(t.Context(), r.beds[0], parse(t, "consumer billing; send m1; upgrade all; send m2 camel; send m3"), 2)
		require.NoError(t, err)
		require.Equal(t, "consumer billing; send m1; upgrade all; send m3", found.story.String())
		require.NoError(t, found.wrong)
		require.Nil(t, found.fault)
	})
}

// A lenient consumer finds a member in another spelling, which its release has not.
func TestUpgrades_BookNoScanThatAReleaseCouldNotRead(t *testing.T) {
	t.Parallel()
	r := &run{Config: Config{From: "a31056e4", Histories: 1, Beds: 1}}
	closeAll, err := r.open(t.Context())
	require.NoError(t, err)
	t.Cleanup(closeAll)
	const story = "consumer billing whole-event; send m1 cloudevent; upgrade all migrate; send m2 nameless both-spellings cloudevent scan"
	require.Nil(t, faultOf(t, r, story))

	found, err := r.compare(t.Context(), r.beds[0], parse(t, story+" alias"), 1)
	require.NoError(t, err)
	require.ErrorContains(t, found.wrong, "only its form keeps the release from the same", "the program states no name like depot.scan")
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
