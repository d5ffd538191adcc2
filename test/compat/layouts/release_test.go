package layouts_test

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store"
)

// builds has the releases with these stores.
var builds = map[string]func() (string, error){
	"a31056e4": buildOnce("a31056e4"), "e0af4f26": buildOnce("e0af4f26"), "d158059e": buildOnce("d158059e"), "cbfb85d0": buildOnce("cbfb85d0"),
}

var (
	stepFlag  = flag.String("step", "", "the only step to take, as the release does")
	placeFlag = flag.String("place", "", "the database, table or prefix of that step")
)

// scratch is a folder that lasts as long as the tests.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "layouts"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(scratch)
	m.Run()
}

// buildOnce returns what compiles these tests with a release's code.
func buildOnce(release string) func() (binary string, err error) {
	return sync.OnceValues(func() (string, error) {
		return child.BuildWith(context.Background(), release, filepath.Join(scratch, release), ".")
	})
}

// opener returns the store in a place, and what removes that place. keys may be nil.
type opener func(t *testing.T, place string, keys store.AEAD) (st backend, remove func())

var steps = map[string]func(shop){"prepare": shop.prepare, "write": shop.write, "finish": shop.finish}

// handOver lets one side write and the other finish.
func handOver(t *testing.T, open opener) {
	if *stepFlag != "" {
		takeStep(t, open)
		return
	}
	for release, build := range builds {
		_, err := build()
		require.NoError(t, err)
		handOverWith(t, release, open)
	}
}

func handOverWith(t *testing.T, release string, open opener) {
	test := t.Name()
	for name, way := range map[string]struct{ encrypts, back bool }{
		"upgrade": {}, "upgrade with encryption": {encrypts: true}, "rollback with encryption": {encrypts: true, back: true},
	} {
		t.Run(release+" "+name, func(t *testing.T) {
			t.Parallel()
			var keys store.AEAD
			place, keyset := "test_"+rand.Text()[:10], ""
			if way.encrypts {
				keys, keyset = newKeys(t)
			}
			st, remove := open(t, place, keys)
			t.Cleanup(remove)
			released := func(step string) {
				command := exec.CommandContext(t.Context(), filepath.Join(scratch, release, "released"), "-test.v", "-test.run=^"+test+"$", "-step", step, "-place", place)
				command.Env = append(os.Environ(), sealed.DefaultVariable+"="+keyset)
				out, err := command.CombinedOutput()
				require.NoError(t, err, "%s, step %s:\n%s", release, step, out)
				require.Contains(t, string(out), "--- PASS: "+test)
			}
			ours := shop{t, st}
			released("prepare")
			if way.back {
				ours.prepare()
				ours.write()
				released("finish")
			} else {
				released("write")
				ours.finish() // an upgrade needs no migration
			}
		})
	}
}

func newKeys(t *testing.T) (keys *sealed.Keys, keyset string) {
	keys, err := sealed.New()
	require.NoError(t, err)
	keyset, err = keys.Reveal()
	require.NoError(t, err)
	return keys, keyset
}

func takeStep(t *testing.T, open opener) {
	var keys store.AEAD
	if os.Getenv(sealed.DefaultVariable) != "" {
		var err error
		keys, err = sealed.FromEnvironment(sealed.DefaultVariable)
		require.NoError(t, err)
	}
	st, _ := open(t, *placeFlag, keys)
	steps[*stepFlag](shop{t, st})
}
