package repo_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const dependencies = "docs/dependencies.md"

func goSays(t *testing.T, workspace string, args ...string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), "go", args...)
	command.Env, command.Stderr = append(os.Environ(), "GOWORK="+workspace), os.Stderr
	said, err := command.Output()
	require.NoError(t, err)
	return string(said)
}

// linkedModules are those of the README's program, in the versions that the library names. Add none without a reason in the commit.
const linkedModules = `github.com/oncebox/oncebox github.com/netresearch/go-cron github.com/cenkalti/backoff/v5 github.com/google/uuid
	github.com/pandatix/go-abnf github.com/jackc/pgx/v5 github.com/jackc/pgpassfile github.com/jackc/pgservicefile github.com/jackc/puddle/v2
	github.com/ThreeDotsLabs/watermill github.com/gogo/protobuf github.com/lithammer/shortuuid/v3 github.com/oklog/ulid github.com/pkg/errors github.com/sony/gobreaker
	github.com/prometheus/client_golang github.com/prometheus/client_model github.com/prometheus/common github.com/prometheus/procfs
	github.com/beorn7/perks github.com/cespare/xxhash/v2 github.com/munnerz/goautoneg google.golang.org/protobuf
	go.opentelemetry.io/otel go.opentelemetry.io/otel/trace golang.org/x/sync golang.org/x/sys golang.org/x/text`

// linkedPackages is how many of ours that program may have.
const linkedPackages = 100

func TestDependencies_TheFirstProgramLinksNoMore(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(file, []byte(found("(?s)```go\n(.+?)```", textsOf(t, ".md")["README.md"])[0]), 0o600))
	ours := 0
	for line := range strings.Lines(goSays(t, "off", "list", "-deps", "-f", "{{if and .Module .DepOnly}}{{.Module.Path}} {{.ImportPath}}\n{{end}}", file)) {
		of, linked, _ := strings.Cut(strings.TrimSpace(line), " ")
		require.Contains(t, strings.Fields(linkedModules), of, "the README's program links %s", linked)
		require.NotRegexp(t, `/repair/(compare|erasure|payments)$|/cmd/|/doctor$`, linked, "no service can run that")
		if of == module {
			ours++
		}
	}
	require.Positive(t, ours)
	require.LessOrEqual(t, ours, linkedPackages)
}

func TestDependencies_ThePageHasTheVersionsThatAreRequiredAndTested(t *testing.T) {
	t.Parallel()
	var library struct {
		Require []struct{ Path, Version string }
	}
	require.NoError(t, json.Unmarshal([]byte(goSays(t, "off", "mod", "edit", "-json")), &library))
	rows := regexp.MustCompile("(?m)^\\| `(\\S+)` \\| (v\\S+) \\|").FindAllStringSubmatch(textsOf(t, ".md")[dependencies], -1)
	require.NotEmpty(t, rows)
	for _, row := range rows {
		require.Contains(t, library.Require, struct{ Path, Version string }{row[1], row[2]})
		require.Equal(t, row[1]+" "+row[2]+"\n", goSays(t, "", "list", "-m", row[1]))
	}
}

// privateAccess matches what reads a stack, a field by its name, or the address or package of something.
var privateAccess = regexp.MustCompile(`(?m)^[^/\n]*?("unsafe"|"runtime/pprof"|runtime\.(?:Stack|Callers?|FuncForPC)\(|\.FieldByName\w*\(|\.(?:Unsafe)?Pointer\(\)|\.UnsafeAddr\(|reflect\.NewAt\()|^(//go:linkname)`)

// ownAccess are the files that use such means only on our own values, or on a user's.
var ownAccess = []string{"cmd/internal/design/merge.go", "internal/msgtype/encode.go"}

func TestDependencies_WhatRestsOnPrivatePartsIsListed(t *testing.T) {
	t.Parallel()
	table := section(t, textsOf(t, ".md")[dependencies], "Private parts of other libraries")
	listed, sources := found("`([a-z/]+\\.go)`", table), textsOf(t, ".go")
	for file, text := range sources {
		if dir := path.Dir(file); isTest(file) || !inLibrary(dir) || within(dir, "internal/testing") || slices.Contains(ownAccess, file) {
			continue
		}
		if used := privateAccess.FindStringSubmatch(text); used != nil && !slices.Contains(listed, file) {
			t.Errorf("%s has %s%s, and so rests on what Go or another library does not promise: find another way", file, used[1], used[2])
		}
	}
	require.Len(t, listed, 16, "the list may only get shorter")
	for _, row := range found(`(?m)^(\| .*\.go.*)$`, table) {
		require.Regexp(t, `\bTest[A-Z]\w*_\w+`, row, "each needs a test that fails when its library changes")
	}
	for _, file := range listed {
		require.Regexp(t, privateAccess.String()+`|PkgPath\(\)`, sources[file], "%s no longer needs to be listed", file)
	}
}
