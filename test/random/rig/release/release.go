// Package release builds a program of this tree with the library of an earlier commit.
package release

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

// Program is the folders that replace those of a commit. The first has its main package.
type Program []string

// output runs a command in a folder.
func output(ctx context.Context, dir, name string, args ...string) (string, error) {
	command := exec.CommandContext(ctx, name, args...)
	var complaint strings.Builder
	command.Dir, command.Stderr = dir, &complaint
	said, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", name, args[0], err, complaint.String())
	}
	return strings.TrimSpace(string(said)), nil
}

func (p Program) compile(ctx context.Context, tree, into string) error {
	_, err := output(ctx, tree, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", into, "./"+p[0])
	return err
}

// building lets parallel tests share one build, whose file is named after their process.
var building sync.Mutex

// Build returns the path of the program with the library of a commit, or of this tree if there is none. A commit never changes, so
// its program is kept in the user's cache, for each version of Go and of the program.
func (p Program) Build(ctx context.Context, commit, scratch string) (string, error) {
	top, err := output(ctx, "", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", err
	}
	if commit == "" {
		built := filepath.Join(scratch, "worker")
		return built, p.compile(ctx, top, built)
	}
	full, err := output(ctx, top, "git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}")
	if err != nil {
		return "", fmt.Errorf(notInHistory, commit, err)
	}
	kept, err := p.keptAs(top, full)
	if err != nil {
		return "", err
	}
	building.Lock()
	defer building.Unlock()
	if _, err := os.Stat(kept); err == nil {
		return kept, nil
	}
	fmt.Fprintln(os.Stderr, "building with the library of", commit, "…")
	tree, fresh := filepath.Join(scratch, full), fmt.Sprint(kept, ".", os.Getpid())
	if _, err := output(ctx, top, "git", "clone", "--quiet", "--shared", "--no-checkout", ".", tree); err != nil {
		return "", err
	}
	if _, err := output(ctx, tree, "git", "checkout", "--quiet", full); err != nil {
		return "", err
	}
	for _, folder := range p {
		theirs := filepath.Join(tree, folder)
		if err := errors.Join(os.RemoveAll(theirs), os.CopyFS(theirs, os.DirFS(filepath.Join(top, folder)))); err != nil {
			return "", err
		}
	}
	if err := p.compile(ctx, tree, fresh); err != nil {
		return "", err
	}
	return kept, os.Rename(fresh, kept)
}

// IsThisTree reports whether a commit has the same sources of the library as this tree, as far as the program is built of them.
// dir is a folder of the tree, or empty for the current one.
func (p Program) IsThisTree(ctx context.Context, dir, commit string) (bool, error) {
	top, err := output(ctx, dir, "git", "rev-parse", "--show-toplevel")
	if err != nil || commit == "" {
		return true, err
	}
	folders, err := output(ctx, top, "go", "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", "./"+p[0])
	if err != nil {
		return false, err
	}
	args := []string{"diff", "--name-only", "--end-of-options", commit, "--", "go.mod", ":!test", ":!*_test.go"}
	for folder := range strings.Lines(folders) {
		folder = strings.TrimSpace(folder)
		args = append(args, ":(glob)"+folder+"/*.go", ":(glob)"+folder+"/*.sql")
	}
	changed, err := output(ctx, top, "git", args...)
	if err != nil {
		return false, fmt.Errorf(notInHistory, commit, err)
	}
	return changed == "", nil
}

const notInHistory = "%s is not in the history here; a shallow clone needs git fetch --unshallow: %w"

func (p Program) keptAs(top, commit string) (string, error) {
	digest := sha256.New()
	fmt.Fprintln(digest, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	for _, folder := range p {
		files, _ := filepath.Glob(filepath.Join(top, folder, "*.go")) // without files, the build fails
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return "", err
			}
			digest.Write(text)
		}
	}
	cache, err := os.UserCacheDir()
	return filepath.Join(cache, "oncebox", fmt.Sprintf("workers-%x", digest.Sum(nil)[:6]), commit), err
}
