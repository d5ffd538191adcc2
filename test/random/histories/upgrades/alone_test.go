package upgrades

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// openThisTree returns a run that judges this tree alone.
func openThisTree(t *testing.T) *run {
	t.Helper()
	r := &run{Config: Config{Histories: 1, Beds: 1}}
	closeAll, err := r.open(t.Context())
	require.NoError(t, err)
	t.Cleanup(closeAll)
	return r
}

func faultOf(t *testing.T, r *run, story string) *fault {
	t.Helper()
	found, err := r.compare(t.Context(), r.beds[0], parse(t, story), 1)
	require.NoError(t, err)
	require.NoError(t, found.wrong)
	return found.fault
}

const refundInAnEnvelope = "consumer billing whole-event; send m1 nameless cloudevent; send m2 nameless cloudevent refund"

func TestAlone_FindsARefundThatIsBookedAsAnOrder(t *testing.T) {
	t.Parallel()
	s := parse(t, refundInAnEnvelope)
	b := books{sent: []sent{{s[1], "m1/0"}, {s[2], "m2/1"}}}
	for _, m := range b.sent {
		b.items = append(b.items, item{0, "billing", "OrderPlaced", m.Name, m.cents()})
	}
	require.ErrorContains(t, b.wrongAlone(s[:1]), "surplus: OrderPlaced m2 of billing")
}

// Each story is right, until a trigger makes the database break a promise.
func TestAlone_NoticesEachBrokenPromise(t *testing.T) {
	t.Parallel()
	r := openThisTree(t)
	for _, copied := range r.beds[0].databases { // with one namespace, the provider refuses the payment that has the other's key
		require.NoError(t, copied.exec(t.Context(), `UPDATE oncebox.outbox_origin SET id = md5('the same database')::uuid`))
	}
	const loseLetter, ofLetter = "DELETE FROM oncebox.dead_letter", "AFTER INSERT ON oncebox.dead_letter"
	for _, c := range []struct{ name, story, when, does, want string }{
		{"an effect is doubled", "consumer billing; send m1", "AFTER INSERT ON effect", "INSERT INTO effect SELECT NEW.* WHERE pg_trigger_depth() = 1", "surplus"},
		{"an effect is lost", "consumer billing; send m1", "AFTER INSERT ON effect", "DELETE FROM effect", "vanished: m1/0"},
		{"a broken message is lost", "consumer billing; send m1 broken", ofLetter, loseLetter, "vanished: m1/0"},
		{"a reused key is lost", "consumer billing; send m1; send m1 dearer", ofLetter, loseLetter, "vanished: m1/1"},
		{"a foreign envelope is lost", refundInAnEnvelope, ofLetter, loseLetter, "vanished: m2/1"},
		{"a refused payment is lost", "consumer payments no-defer; send m1 abroad; retry; send m1 dearer", ofLetter, loseLetter, "vanished: m1/1"},
		{"a retry never comes", "consumer billing; send m1 fails", "BEFORE INSERT OR UPDATE ON oncebox.inbox_deferred", "NEW.due := '3000-01-01'", "stalled: m1/0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Nil(t, faultOf(t, r, c.story))
			home := r.beds[0].databases[0]
			require.NoError(t, home.exec(t.Context(), `CREATE FUNCTION misbehave() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN `+c.does+`; RETURN NEW; END $$;
				CREATE TRIGGER misbehave `+c.when+` FOR EACH ROW EXECUTE FUNCTION misbehave()`))
			defer func() { require.NoError(t, home.exec(t.Context(), `DROP FUNCTION misbehave CASCADE`)) }()
			found := faultOf(t, r, c.story)
			require.NotNil(t, found)
			require.ErrorContains(t, found, c.want)
		})
	}
}

func TestAlone_ExpectsWhatAProgramAsksForAndNoMore(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		story, want string
		items       []string // the kinds of those of m1
	}{
		{"consumer billing; send m1 refund nameless", "", []string{"OrderPlaced"}},
		{"consumer billing; send m1 refund nameless", "vanished", nil},
		{"consumer billing; send m1 refund", "surplus", []string{"OrderPlaced"}},
		{"consumer billing; send m1 refund", "vanished", nil},
		{"consumer billing refunds; send m1 event_type says-refund", "", []string{"OrderRefunded"}},
		{"consumer billing refunds; send m1 says-refund", "surplus", []string{"OrderRefunded"}},
		{"consumer billing own-decode; send m1 refund nameless cloudevent alias", "", []string{"OrderPlaced"}},
		{"consumer billing own-decode aliases; send m1 refund nameless cloudevent alias", "surplus", []string{"OrderPlaced"}},
		{"consumer billing whole-event; send m1 refund nameless cloudevent alias", "surplus", []string{"OrderPlaced"}},
		{"consumer billing whole-event ignore-others; send m1 nameless cloudevent alias", "", nil},
		{"consumer billing ignore-others; send m1 alias", "", nil},
		{"consumer billing ignore-others aliases; send m1 alias", "vanished", nil},
		{"consumer payments; send m1", "not paid", []string{"OrderPlaced"}},
		{"consumer payments; send m1", "surplus: charge", []string{"OrderPlaced", charged, charged}},
	} {
		s := parse(t, c.story)
		b := books{sent: []sent{{s[1], "m1/0"}}}
		for _, kind := range c.items {
			b.items = append(b.items, item{0, s[0].Name, kind, "m1", b.sent[0].cents()})
		}
		if found := b.wrongAlone(s[:1]); c.want == "" {
			require.Nil(t, found, c.story)
		} else {
			require.NotNil(t, found, c.story)
			require.ErrorContains(t, found, c.want, c.story)
		}
	}
}

func TestAlone_ACommitIsThisTreeWhileOnlyTestsAndPagesDiffer(t *testing.T) {
	t.Parallel()
	tree := t.TempDir()
	require.NoError(t, exec.CommandContext(t.Context(), "git", "clone", "--quiet", "--shared", "../../../..", tree).Run())
	for _, c := range []struct {
		file string
		is   bool
	}{{"README.md", true}, {"wait_test.go", true}, {sources[1] + "/program.go", true}, {"dedup/decide.go", false}} {
		text, err := os.ReadFile(filepath.Join(tree, c.file))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(tree, c.file), append(text, '\n'), 0o600))
		is, err := sources.IsThisTree(t.Context(), tree, "HEAD")
		require.NoError(t, err)
		require.Equal(t, c.is, is, c.file)
	}
}
