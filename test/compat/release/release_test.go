package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const library = "github.com/oncebox/oncebox"

// shell runs scripts in a folder.
type shell struct {
	dir       string
	variables []string
}

func (s shell) try(t *testing.T, script string) (string, error) {
	t.Helper()
	command := exec.CommandContext(t.Context(), "sh", "-ec", script)
	command.Dir, command.Env = s.dir, append(os.Environ(), s.variables...)
	said, err := command.CombinedOutput()
	return strings.TrimSpace(string(said)), err
}

func (s shell) run(t *testing.T, script string) string {
	t.Helper()
	said, err := s.try(t, script)
	require.NoError(t, err, "%s\n%s", script, said)
	return said
}

// scratchClone has this tree as its last commit, and no tags.
func scratchClone(t *testing.T) shell {
	t.Helper()
	clone := shell{t.TempDir(), []string{"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com", "MAKEFLAGS="}}
	shell{"../../..", []string{"TO=" + clone.dir}}.run(t, `git -c advice.detachedHead=false clone --quiet --shared --no-tags --no-checkout . "$TO"
		git ls-files -z -co --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$TO"`)
	clone.run(t, `git add --all; git commit --quiet --allow-empty --message scratch; git checkout --quiet -B main`)
	return clone
}

const program = `package main

import (
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/store/redis"
)

var _, _ = oncebox.Config{}, redis.Config{}

func main() {
	built, _ := debug.ReadBuildInfo()
	for _, dependency := range built.Deps {
		if strings.HasPrefix(dependency.Path, "github.com/oncebox/") {
			fmt.Println(dependency.Path, dependency.Version)
		}
	}
}
`

func TestRelease_IsFetchedByItsNumberAndRuns(t *testing.T) {
	t.Parallel()
	const version = "v1.99.0"
	clone := scratchClone(t)
	clone.run(t, `echo '- {break: Gone, old: Gone, new: Come}' >>test/compat/programs/ports.yaml`)
	clone.run(t, `awk '{ print } $0 == "## Unreleased" { print "\n* A change." }' CHANGELOG.md >text; mv text CHANGELOG.md; git commit --quiet --all --message change`)
	said := clone.run(t, "make release VERSION="+version)
	require.Contains(t, said, "git push --atomic")
	require.Empty(t, clone.run(t, "git status --porcelain"))
	require.ElementsMatch(t, strings.Fields(strings.ReplaceAll("V consumer/sqs/V store/mongodb/V store/redis/V store/dynamodb/V cmd/mongodb/V cmd/redis/V cmd/dynamodb/V", "V", version)),
		strings.Fields(clone.run(t, "git tag --points-at HEAD")))
	require.Regexp(t, `\n## Unreleased\n\n## `+version+`, schema version \d\d\n\n\* A change`, clone.run(t, "cat CHANGELOG.md"))
	require.Regexp(t, `(?m)^RELEASES := .+ `+version+`$`, clone.run(t, "cat Makefile"))
	require.NotRegexp(t, `(?m)^[^#]`, clone.run(t, "cat test/compat/programs/ports.yaml"))
	clone.run(t, `go test -count=1 -run TestPins_ ./test/repo`)

	modules := clone.run(t, "go env GOMODCACHE")
	user := shell{t.TempDir(), []string{
		"GOWORK=off", "GOMODCACHE=" + t.TempDir(), "GOFLAGS=" + os.Getenv("GOFLAGS") + " -modcacherw -trimpath", "GONOPROXY=" + library, "GONOSUMDB=" + library,
		"GOPROXY=file://" + modules + "/cache/download," + clone.run(t, "go env GOPROXY"),
		"GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + clone.dir + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + library,
	}}
	require.NoError(t, os.WriteFile(filepath.Join(user.dir, "main.go"), []byte(program), 0o600))
	user.run(t, "go mod init shop; go get "+library+"@"+version+" "+library+"/store/redis@"+version+"; go mod tidy; go build")
	require.Equal(t, library+" "+version+"\n"+library+"/store/redis "+version, user.run(t, "./shop"))
	for folder, store := range map[string]string{"": "Postgres", "redis/": "Redis"} {
		user.run(t, `GOBIN="$PWD" go install `+library+"/cmd/"+folder+"oncebox@"+version)
		require.Equal(t, version+" for "+store, user.run(t, "./oncebox version"))
	}

	// A later pin must count as later than the release.
	clone.run(t, `git checkout --quiet -B main; git commit --quiet --allow-empty --message later; tools/pin.sh write`)
	require.Contains(t, clone.run(t, "cat cmd/redis/go.mod"), library+"/store/redis v1.99.1-0.")
}

func TestRelease_RefusesAMistakeAndChangesNothing(t *testing.T) {
	t.Parallel()
	clone := scratchClone(t)
	const state = "git rev-parse HEAD; git tag; git status --porcelain"
	for script, why := range map[string]string{
		"make release":                                     "VERSION is a number",
		"make release VERSION=1.99.0":                      "VERSION is a number",
		"make release VERSION=v2.0.0":                      "VERSION is a number",
		"make release VERSION=v0.7.0":                      "is not after the last release",
		"make release VERSION=v0.6.10":                     "is not after the last release",
		"GOFLAGS=-nosuchflag make release VERSION=v1.99.0": "nosuchflag|nothing under Unreleased",
	} {
		before := clone.run(t, state)
		said, err := clone.try(t, script)
		require.Error(t, err, script)
		require.Regexp(t, why, said, script)
		require.Equal(t, before, clone.run(t, state), script)
	}
	said, err := clone.try(t, "echo >>README.md; make release VERSION=v1.99.0")
	require.Error(t, err)
	require.Contains(t, said, "commit or remove your changes")
	said, err = clone.try(t, "git checkout --quiet -b feature; make release VERSION=v1.99.0")
	require.Error(t, err)
	require.Contains(t, said, "on the branch main")
}

func TestRelease_OfEarlierCommitsGetsItsTags(t *testing.T) {
	t.Parallel()
	clone := scratchClone(t)
	said, err := clone.try(t, "git tag v0.4.0; make release/earlier")
	require.Error(t, err)
	require.Contains(t, said, "the tag v0.4.0 exists")
	require.Equal(t, "v0.4.0", clone.run(t, "git tag"))

	clone.run(t, "git tag --delete v0.4.0; make release/earlier")
	require.Contains(t, clone.run(t, "make release/earlier"), "made 0 tags")
	commits := strings.Fields(clone.run(t, `sed -n 's/^RELEASES := //p' Makefile`))
	for i, tag := range strings.Fields("v0.1.0 v0.2.0 store/redis/v0.3.0 consumer/sqs/v0.4.0 cmd/mongodb/v0.5.0 v0.6.0 v0.7.0") {
		require.Equal(t, clone.run(t, "git rev-parse "+commits[i]), clone.run(t, "git rev-parse "+tag), tag)
	}
	require.Empty(t, clone.run(t, "git tag --list 'cmd/*/v0.3.0' '*/v0.2.0'"), "those modules did not exist, or could not be installed")
}
