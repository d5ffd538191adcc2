package upgrades

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

// sources are the folders of the worker, which replace those of a commit.
var sources = []string{"test/random/histories/upgrades/worker", "test/random/histories/upgrades/shop", "test/random/rig"}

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

func compile(ctx context.Context, tree, into string) error {
	_, err := output(ctx, tree, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", into, "./"+sources[0])
	return err
}

// building lets parallel tests share one build, whose file is named after their process.
var building sync.Mutex

// build returns the path of the worker with the library of a commit, or of this tree if there is none. A commit never changes, so
// its worker is kept in the user's cache, for each version of Go and of the worker.
func build(ctx context.Context, commit, scratch string) (string, error) {
	top, err := output(ctx, "", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", err
	}
	if commit == "" {
		built := filepath.Join(scratch, "worker")
		return built, compile(ctx, top, built)
	}
	full, err := output(ctx, top, "git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}")
	if err != nil {
		return "", fmt.Errorf(notInHistory, commit, err)
	}
	kept, err := keptAs(top, full)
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
	for _, folder := range sources {
		theirs := filepath.Join(tree, folder)
		if err := errors.Join(os.RemoveAll(theirs), os.CopyFS(theirs, os.DirFS(filepath.Join(top, folder)))); err != nil {
			return "", err
		}
	}
	if err := compile(ctx, tree, fresh); err != nil {
		return "", err
	}
	return kept, os.Rename(fresh, kept)
}

// isThisTree reports whether a commit has the same sources of the library as this tree, as far as the worker is built of them.
// dir is a folder of the tree, or empty for the current one.
func isThisTree(ctx context.Context, dir, commit string) (bool, error) {
	top, err := output(ctx, dir, "git", "rev-parse", "--show-toplevel")
	if err != nil || commit == "" {
		return true, err
	}
	folders, err := output(ctx, top, "go", "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", "./"+sources[0])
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

func keptAs(top, commit string) (string, error) {
	digest := sha256.New()
	fmt.Fprintln(digest, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	for _, folder := range sources {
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

// worker is a process that runs services with one library.
type worker struct {
	*rpc.Client
	process *exec.Cmd
}

func startWorker(ctx context.Context, commit, scratch string) (*worker, error) {
	path, err := build(ctx, commit, scratch)
	if err != nil {
		return nil, err
	}
	process := exec.CommandContext(ctx, path)
	process.Stderr, process.Env = os.Stderr, append(os.Environ(), "GOGC=400") // the heap is small
	to, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	from, err := process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := process.Start(); err != nil {
		return nil, err
	}
	return &worker{rpc.NewClient(struct {
		io.Reader
		io.WriteCloser
	}{from, to}), process}, nil
}

// do calls a method of shop.Worker. What that returns is a fault of the library, and any other error is one of the test.
func (w *worker) do(method string, argument any) error {
	err := w.Call("Worker."+method, argument, new(bool))
	if refusal, is := errors.AsType[rpc.ServerError](err); is {
		return &fault{verdict: "refused", what: strings.ToLower(method), why: strings.ReplaceAll(refusal.Error(), "\n", " ")}
	}
	return err
}

func (w *worker) stop() {
	_ = w.process.Process.Kill() // it may have ended
	_ = w.process.Wait()
}
