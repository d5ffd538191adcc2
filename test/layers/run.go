package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	seedVariable = "ONCEBOX_SEED"
	// One call of go test has the same flags for all packages. So it starts each test binary through this program, with
	// launchArgument, which adds those that flagsVariable has for the package's folder.
	launchArgument = "-launch"
	flagsVariable  = "ONCEBOX_TEST_FLAGS"
)

// launch becomes the test binary. It returns only if that fails.
func launch(command []string) error {
	var flags map[string][]string
	if err := json.Unmarshal([]byte(os.Getenv(flagsVariable)), &flags); err != nil {
		return fmt.Errorf("%s: %w", flagsVariable, err)
	}
	dir, err := realPath(".")
	if err != nil {
		return err
	}
	own, planned := flags[dir]
	if !planned {
		return fmt.Errorf("%s is not in the plan", dir)
	}
	if err := os.Unsetenv(flagsVariable); err != nil {
		return err
	}
	return syscall.Exec(command[0], append(command, own...), os.Environ())
}

func realPath(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// flags returns the value of flagsVariable.
func (p *plan) flags() (string, error) {
	all := make(map[string][]string)
	for dir, c := range p.choices {
		dir, err := realPath(dir)
		if err != nil {
			return "", err
		}
		all[dir] = []string{fmt.Sprint("-test.short=", !c.full)}
		if len(c.tests) < c.of {
			all[dir] = append(all[dir], "-test.run=^("+strings.Join(c.tests, "|")+")$")
		}
	}
	encoded, err := json.Marshal(all)
	return string(encoded), err
}

// script returns the calls of go test, for a shell that has this program as $0. More packages at once would be slower:
// tests that poll, or that kill by the clock, do more work the longer they take. The timeout is for what hangs.
func (p *plan) script() string {
	dirs := slices.SortedFunc(maps.Keys(p.choices), func(a, b string) int {
		place := func(dir string) int { return slices.Index(append(slices.Clip(slowest), dir), dir) }
		return cmp.Or(place(a)-place(b), strings.Compare(a, b))
	})
	const singly, inPairs, inThrees = "-p 1 -parallel 6", "-p 2 -parallel 6", "-p 3 -parallel 6"
	groups := make(map[string][]string)
	for _, dir := range dirs {
		c, flags := p.choices[dir], inThrees
		switch {
		case c.full && slices.Contains(alone, dir):
			flags = singly
		case c.raced:
			flags = inPairs
		}
		if c.raced {
			flags += " -race"
		}
		groups[flags] = append(groups[flags], "./"+dir)
	}
	script := "status=0\n"
	for _, flags := range []string{inThrees, inPairs + " -race", singly + " -race", singly} { // most packages in the least time come first
		if len(groups[flags]) == 0 {
			continue
		}
		script += fmt.Sprintf(`go test -json -vet=off -count=1 -timeout 80m -exec "'$0' %s" %s %s || status=1`+"\n", launchArgument, flags, strings.Join(groups[flags], " "))
	}
	return script + "exit $status"
}

// run starts the servers and the tests, and gives their output to the report.
func (p *plan) run(ctx context.Context, r *report) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	flags, err := p.flags()
	if err != nil {
		return err
	}
	// Programs that tests build get the same flags, so they reuse what is compiled; without symbols they link faster.
	if err := os.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -ldflags=-s -tags="+p.tags); err != nil {
		return err
	}
	defer r.tell(len(p.choices))()
	words := []string{"sh", "-c", p.script(), self}
	if servers := p.servers(); len(servers) > 0 {
		env := filepath.Join(filepath.Dir(self), "env-of-tests")
		r.doing("compiling the program that starts the servers")
		if err := follow(exec.CommandContext(ctx, "go", "build", "-o", env, "./test/env"), r); err != nil {
			return err
		}
		words = slices.Concat([]string{env}, servers, []string{"--"}, words)
	}
	r.doing("compiling the tests")
	tests := exec.CommandContext(ctx, words[0], words[1:]...)
	// Above this many bytes the race detector clears its shadow of an allocation by mapping it again, at a fault for each page.
	tests.Env = append(os.Environ(), flagsVariable+"="+flags, "GORACE=atexit_sleep_ms=0 clear_shadow_mmap_threshold=16777216")
	return follow(tests, r)
}

// follow runs a command whose output goes to the report. One that is interrupted has time to stop its servers.
func follow(command *exec.Cmd, r *report) error {
	command.Stdout, command.Stderr, command.WaitDelay = r, r, time.Minute
	command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
	return command.Run()
}
