package upgrades

import (
	"context"
	"errors"
	"io"
	"net/rpc"
	"os"
	"os/exec"
	"strings"

	"github.com/oncebox/oncebox/test/random/rig/release"
)

// sources are the folders of the worker, which replace those of a commit.
var sources = release.Program{"test/random/histories/upgrades/worker", "test/random/histories/upgrades/shop", "test/random/rig"}

// worker is a process that runs services with one library.
type worker struct {
	*rpc.Client
	process *exec.Cmd
}

func startWorker(ctx context.Context, commit, scratch string) (*worker, error) {
	path, err := sources.Build(ctx, commit, scratch)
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
