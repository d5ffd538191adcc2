package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

func TestHistories_EachMessageEndsAsPromised(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	err := run(t.Context(), settings{histories: extent.Of(12, 60), seed: extent.Seed(t), workers: extent.Of(10, 16)}, &out)
	require.NoError(t, err, out.String())
	require.Regexp(t, `handled=[1-9].*\nHISTORIES histories=\d+ refused=\d+ vanished=0 doubled=0 reordered=0 stalled=0\n$`, out.String())
}

// Each story is right, until a trigger makes the database break a promise.
func TestJudge_NoticesEachBrokenPromise(t *testing.T) {
	t.Parallel()
	beds, release, err := openBeds(t.Context(), 1)
	require.NoError(t, err)
	t.Cleanup(release)
	b := <-beds
	t.Cleanup(b.pool.Close)
	for _, c := range []struct {
		name, story, when, does string
		want                    verdict
	}{
		{"an effect is lost", "start A; send m1; read A", "BEFORE INSERT ON effect", "RETURN NULL", vanished},
		{"an amount is lost", "start A; send m1; read A", "BEFORE INSERT ON effect", "NEW.cents := 0", vanished},
		{"a letter is lost", "start A; send m1 broken; read A", "AFTER INSERT ON oncebox.dead_letter", "DELETE FROM oncebox.dead_letter", vanished},
		{"a claim is lost", "start A; send m1; read A; resend m1; read A", "BEFORE INSERT ON watermill_events", "DELETE FROM oncebox.inbox", doubled},
		{"a compensation is lost", "start A; send m1; forestall m1; send m2; read A", "BEFORE INSERT ON watermill_events", "DELETE FROM oncebox.inbox", doubled},
		{
			"a held key is passed", "start A hold; send m1 broken; send m2; read A",
			"BEFORE INSERT ON oncebox.inbox_deferred", "NEW.lane := gen_random_uuid()", reordered,
		},
		{
			"a version is lost", "start A; send m1 Changed; read A; send m2 Changed late; read A",
			"BEFORE INSERT ON watermill_events", "DELETE FROM oncebox.inbox_version", reordered,
		},
		{
			"a letter can't be redriven", "start A; send m1 broken; read A; send m2; finish",
			"BEFORE INSERT ON watermill_events", "UPDATE oncebox.inbox SET failed = false", stalled,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := parse(c.story)
			require.NoError(t, err)
			found, err := b.play(t.Context(), s)
			require.NoError(t, err)
			require.Nil(t, found.fault, found.log)

			require.NoError(t, b.exec(t.Context(), `CREATE FUNCTION misbehave() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN `+c.does+`; RETURN NEW; END $$;
				CREATE TRIGGER misbehave `+c.when+` FOR EACH ROW EXECUTE FUNCTION misbehave()`))
			found, err = b.play(t.Context(), s)
			require.NoError(t, b.exec(t.Context(), `DROP FUNCTION misbehave CASCADE`))
			require.NoError(t, err)
			require.NotNil(t, found.fault, found.log)
			require.Equal(t, c.want, found.fault.verdict, found.fault)
		})
	}
}

func TestJudge_LetsARedrivenLetterJoinTheEndOfAHeldKey(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	const story = "start A; send m1 broken; read A; stop A; start B hold; send m2; read B; resend m2 member-twice; send m3; read B; redrive one; finish"
	require.NoError(t, run(t.Context(), settings{replay: story, histories: 1, workers: 1}, &out), out.String())
}

func TestJudge_LetsMessagesPassOneWhoseTypeHasNeverHadAHandler(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	const story = "start A hold; send m1; resend m1 untyped keyed; read all; send m2 CreditedV2; send m3; finish"
	require.NoError(t, run(t.Context(), settings{replay: story, histories: 1, workers: 1}, &out), out.String())
}

func TestStory_IsReplayedAsItIsPrinted(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		again, err := parse(draw(seed).String())
		require.NoError(t, err)
		require.Equal(t, draw(seed).String(), again.String())
	}
}

func TestShrink_LeavesWhatTheFaultNeeds(t *testing.T) {
	t.Parallel()
	s, err := parse("start A lanes hold; send m1 flaky; days 2; send m2 keyed broken; finish")
	require.NoError(t, err)
	wrong := func(s story) bool {
		return strings.Contains(s.String(), "hold") && strings.Contains(s.String(), "broken")
	}
	require.Equal(t, "start A hold; send m2 broken", script.Shrink(s, wrong).String())
}
