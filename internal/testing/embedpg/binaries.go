package embedpg

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// BinVariable names the environment variable with a folder of server binaries, which is tried first.
const BinVariable = "POSTGRES_BIN"

// oldest is the lowest major version that oncebox runs on.
const oldest = 15

// findBinaries returns a folder that holds both initdb and postgres, of a version that is new enough.
func findBinaries(ctx context.Context) (string, error) {
	var tried []string
	for _, dir := range candidates() {
		if !holdsServer(dir) {
			tried = append(tried, dir)
			continue
		}
		said, _ := exec.CommandContext(ctx, filepath.Join(dir, "postgres"), "--version").Output() // one that can't run has version 0
		if major(string(said)) >= oldest {
			return dir, nil
		}
		tried = append(tried, fmt.Sprintf("%s (version %d)", dir, major(string(said))))
	}
	return "", fmt.Errorf("no initdb and postgres of version %d or newer in %s", oldest,
		cmp.Or(strings.Join(tried, ", "), BinVariable+", PATH, or where packages put them"))
}

// installed is where packages put servers: Debian, Red Hat, Homebrew.
var installed = []string{
	"/usr/lib/postgresql/*/bin", "/usr/pgsql-*/bin",
	"/opt/homebrew/opt/postgresql*/bin", "/usr/local/opt/postgresql*/bin",
}

func candidates() []string {
	var dirs []string
	if dir := os.Getenv(BinVariable); dir != "" {
		dirs = append(dirs, dir)
	}
	for _, name := range []string{"postgres", "initdb"} {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		// The server looks for its share folder relative to the real binary.
		if target, err := filepath.EvalSymlinks(path); err == nil {
			path = target
		}
		dirs = append(dirs, filepath.Dir(path))
	}
	for _, pattern := range installed {
		found, _ := filepath.Glob(pattern) // the only error is a bad pattern
		slices.SortFunc(found, func(a, b string) int { return major(b) - major(a) })
		dirs = append(dirs, found...)
	}
	return dirs
}

func holdsServer(dir string) bool {
	for _, name := range []string{"initdb", "postgres"} {
		file, err := os.Stat(filepath.Join(dir, name))
		if err != nil || file.IsDir() {
			return false
		}
	}
	return true
}

var digits = regexp.MustCompile(`\d+`)

// major is the version number in a folder's path, or in what a server says of itself.
func major(text string) int {
	number, _ := strconv.Atoi(digits.FindString(text))
	return number
}
