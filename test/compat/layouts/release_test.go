package layouts_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/random/rig/release"
)

// The files that releases are built with. The others are only for this tree.
var (
	forAll       = strings.Fields("shop_test.go claims_test.go payments_test.go outbox_test.go sagas_test.go postgres_test.go testdata/flags_test.go")
	forTheOldest = strings.Fields("testdata/oldest_test.go")
	forTheOthers = strings.Fields("stores_test.go deferred_test.go service_test.go finish_test.go testdata/step_test.go")
)

// released is one of the Makefile's RELEASES.
type released struct {
	commit   string
	position int
	build    func() (binary string, err error)
}

// releases are in the order of the Makefile.
var releases []released

func TestMain(m *testing.M) {
	if err := withReleases(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func withReleases(m *testing.M) error {
	commits, err := release.All(context.Background())
	if err != nil {
		return err
	}
	if len(commits) <= withDeliver {
		return fmt.Errorf("RELEASES has only %v, and must begin with the first release", commits)
	}
	scratch, err := os.MkdirTemp("", "layouts")
	if err != nil {
		return err
	}
	for position, commit := range commits {
		files := slices.Concat(forAll, forTheOthers)
		if position < withServices {
			files = slices.Concat(forAll, forTheOldest)
		}
		if position == withDeliver {
			files = append(files, "testdata/deliver_test.go")
		}
		releases = append(releases, released{commit, position, sync.OnceValues(func() (string, error) {
			return child.BuildWith(context.Background(), commit, filepath.Join(scratch, commit), files...)
		})})
	}
	m.Run()
	return os.RemoveAll(scratch)
}

func (r released) isLast() bool { return r.position == len(releases)-1 }

// site is a place that a release and this tree take turns on.
type site struct {
	*testing.T
	place
	release            released
	kind, name, keyset string
}

func (r released) newSite(t *testing.T, kind string, encrypts bool) site {
	s := site{T: t, release: r, kind: kind, name: "test_" + strings.ToLower(rand.Text()[:10])}
	var keys store.AEAD
	if encrypts {
		made, err := sealed.New()
		require.NoError(t, err)
		keys = made
		s.keyset, err = made.Reveal()
		require.NoError(t, err)
	}
	s.place = openers[kind](t, s.name, keys)
	t.Cleanup(s.remove)
	return s
}

// letRelease takes a step in a process of the release.
func (s site) letRelease(step string, writer int, flags ...string) {
	binary, err := s.release.build()
	require.NoError(s, err)
	command := exec.CommandContext(s.Context(), binary, append(flags, "-test.v", "-step", step, "-store", s.kind, "-place", s.name, "-writer", strconv.Itoa(writer))...)
	command.Env = append(os.Environ(), sealed.DefaultVariable+"="+s.keyset)
	out, err := command.CombinedOutput()
	require.NoError(s, err, "%s, step %s:\n%s", s.release.commit, step, out)
	require.Contains(s, string(out), "--- PASS: TestStep")
}

// upgrade does what lies between the processes of the release and those of this tree.
func (s site) upgrade() { require.NoError(s, s.migrate(s.Context())) }

// handOver lets the release write and this tree finish, or the reverse.
func (s site) handOver(back bool) {
	provider := newBank()
	server := httptest.NewServer(provider)
	defer server.Close()
	ours := shop{T: s.T, st: s.st, bank: server.URL, writer: s.release.position}
	if back {
		ours.writer = len(releases)
		s.letRelease("migrate", ours.writer)
		require.NoError(s, s.migrate(s.Context()))
		ours.writeAll()
		provider.mend()
		s.letRelease("finish", ours.writer, "-bank", server.URL)
	} else {
		s.letRelease("write", ours.writer, "-bank", server.URL)
		s.upgrade()
		provider.mend()
		ours.finish()
	}
	payments := 1
	if _, is := s.st.(withSagas); is {
		payments++
	}
	lost, answered := provider.calls()
	require.Len(s, lost, payments)
	require.Equal(s, lost, answered, "each payment is repeated with its first key")
}

// handOverAll tests a kind of store with the releases that have it.
func handOverAll(t *testing.T, kind string, having []released) {
	for _, r := range having {
		run := func(name string, encrypts, back bool) {
			t.Run(r.commit+" "+name, func(t *testing.T) {
				t.Parallel()
				r.newSite(t, kind, encrypts).handOver(back)
			})
		}
		run("upgrade", false, false)
		if r.position >= withServices {
			run("upgrade with encryption", true, false)
		}
		if r.isLast() {
			run("rollback with encryption", true, true)
		}
	}
}

func TestRelease_OnPostgresHandsOverAllItHasStored(t *testing.T) {
	t.Parallel()
	handOverAll(t, "Postgres", releases)
}

func TestRelease_OnMongoDBHandsOverAllItHasStored(t *testing.T) {
	t.Parallel()
	handOverAll(t, "MongoDB", releases[withServices:])
}

func TestRelease_OnRedisHandsOverAllItHasStored(t *testing.T) {
	t.Parallel()
	handOverAll(t, "Redis", releases[withServices:])
}

func TestRelease_OnDynamoDBHandsOverAllItHasStored(t *testing.T) {
	t.Parallel()
	handOverAll(t, "DynamoDB", releases[withServices:])
}
