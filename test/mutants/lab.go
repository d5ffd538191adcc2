package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// A test hangs if it takes this much longer with a mutant than without. The limit on the processor's time ends a busy loop sooner,
	// and does not depend on the machine's load.
	slowdown  = 5
	spareTime = 30 * time.Second
	spareWork = 3 * time.Second
	// longest is what a test may take without a mutant.
	longest = 5 * time.Minute
	// memoryKB is what each process of a test may allocate.
	memoryKB = 3 << 20
	// The first tests on a mutant run singly, since most mutants fail one of them. Then several run at once.
	singly, atOnce = 4, 4
)

// lab builds and runs tests.
type lab struct {
	folder, overlay string
	only            *regexp.Regexp
	report          *report
	slots           chan struct{} // one for each running test

	building sync.Mutex // two builds at once would compile the same packages twice

	mu       sync.Mutex // guards packages
	packages map[string]func() ([]*test, error)
}

// test is one test function, and what it does without a mutant.
type test struct {
	dir, name, binary string

	once       sync.Once
	took, work time.Duration
	reaches    []string // is empty if the test fails
}

func (t *test) String() string { return t.dir + "." + t.name }

func newLab(folder, overlay string, only *regexp.Regexp, parallel int, r *report) *lab {
	return &lab{
		folder: folder, overlay: overlay, only: only, report: r,
		slots: make(chan struct{}, parallel), packages: make(map[string]func() ([]*test, error)),
	}
}

// try runs the tests that reach a mutant, until one catches it. It returns that test, or else how many have passed.
func (l *lab) try(ctx context.Context, id int, suites []suite) (by string, passed int, err error) {
	var done []*test
	for _, s := range suites {
		tests, err := l.observed(ctx, s)
		if err != nil {
			return "", 0, err
		}
		tests = slices.DeleteFunc(tests, func(t *test) bool { return !slices.Contains(t.reaches, strconv.Itoa(id)) || slices.Contains(done, t) })
		slices.SortFunc(tests, func(a, b *test) int { return cmp.Compare(a.took+slowdown*a.work, b.took+slowdown*b.work) })
		first := min(singly, len(tests))
		err = l.catch(ctx, id, tests[:first], 1)
		if err == nil {
			err = l.catch(ctx, id, tests[first:], atOnce)
		}
		if caught, ok := errors.AsType[caughtError](err); ok {
			return string(caught), 0, nil
		}
		if err != nil {
			return "", 0, err
		}
		done = append(done, tests...)
	}
	return "", len(done), nil
}

// caughtError names the test that has caught a mutant.
type caughtError string

func (e caughtError) Error() string { return string(e) }

// catch returns a [caughtError] if a test fails twice with the mutant, and passes without it in between. So no test counts that fails
// by chance, or because a server has broken.
func (l *lab) catch(ctx context.Context, id int, tests []*test, width int) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(width)
	for _, t := range tests {
		group.Go(func() error {
			return l.inSlot(ctx, func() error {
				run := func(variables ...string) error {
					_, err := l.run(ctx, t, nil, slowdown*t.took+spareTime, slowdown*t.work+spareWork, variables...)
					return err
				}
				on := fmt.Sprint(onVariable, "=", id)
				if run(on) == nil || run() != nil {
					return ctx.Err()
				}
				if failure := run(on); failure != nil && ctx.Err() == nil {
					return caughtError(fmt.Sprintf("%s (%v)", t, failure))
				}
				return ctx.Err()
			})
		})
	}
	return group.Wait()
}

// observed returns the tests of a suite, each of which has run once without a mutant.
func (l *lab) observed(ctx context.Context, s suite) ([]*test, error) {
	all, err := l.testsOf(ctx, s.dir)
	if err != nil {
		return nil, err
	}
	wanted := regexp.MustCompile(s.pattern())
	tests := slices.DeleteFunc(slices.Clone(all), func(t *test) bool { return !wanted.MatchString(t.name) })
	var group errgroup.Group
	group.SetLimit(cap(l.slots))
	for _, t := range tests {
		group.Go(func() (err error) {
			t.once.Do(func() { err = l.inSlot(ctx, func() error { return l.observe(ctx, t) }) })
			return err
		})
	}
	return tests, cmp.Or(group.Wait(), ctx.Err())
}

func (l *lab) observe(ctx context.Context, t *test) (err error) {
	log, began := t.binary+"."+t.name, time.Now()
	if err := write(log, ""); err != nil {
		return err
	}
	var printed bytes.Buffer
	if t.work, err = l.run(ctx, t, &printed, longest, longest, reachedVariable+"="+log); err != nil {
		if ctx.Err() == nil {
			l.report.leftOut(t, err, printed.String())
		}
		return ctx.Err()
	}
	reached, err := os.ReadFile(log)
	t.took, t.reaches = time.Since(began), strings.Fields(string(reached))
	return err
}

// testsOf returns the tests of a package, and builds its binary when it is first needed.
func (l *lab) testsOf(ctx context.Context, dir string) ([]*test, error) {
	l.mu.Lock()
	build := l.packages[dir]
	if build == nil {
		build = sync.OnceValues(func() ([]*test, error) { return l.build(ctx, dir) })
		l.packages[dir] = build
	}
	l.mu.Unlock()
	return build()
}

func (l *lab) build(ctx context.Context, dir string) (tests []*test, err error) {
	declared, err := declaredTests(dir)
	if err != nil || !slices.ContainsFunc(declared, func(name string) bool { return l.only.MatchString(dir + "." + name) }) {
		return nil, err
	}
	binary := filepath.Join(l.folder, strings.ReplaceAll(dir, "/", "-")+".test")
	l.building.Lock()
	defer l.building.Unlock()
	if _, err := output(exec.CommandContext(ctx, "go", "test", "-c", tags, "-vet=off", "-ldflags=-s", "-overlay", l.overlay, "-o", binary, "./"+dir)); err != nil {
		return nil, err
	}
	for _, name := range declared {
		if t := (&test{dir: dir, name: name, binary: binary}); l.only.MatchString(t.String()) {
			tests = append(tests, t)
		}
	}
	return tests, nil
}

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\((?:\w+ \*testing\.[TF])?\)`)

func declaredTests(dir string) (names []string, err error) {
	files, _ := filepath.Glob(filepath.Join(dir, "*_test.go")) // the pattern is valid
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		for _, match := range testFunction.FindAllSubmatch(text, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names, nil
}

func (l *lab) inSlot(ctx context.Context, do func() error) error {
	select {
	case l.slots <- struct{}{}:
		defer func() { <-l.slots }()
		return do()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run runs a test in a process group of its own, and returns how long it has used a processor.
func (l *lab) run(ctx context.Context, t *test, out io.Writer, patience, work time.Duration, variables ...string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	scratch, err := os.MkdirTemp("", "m") // a killed test can't remove its files
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(scratch)
	limits := fmt.Sprintf(`chmod 1777 "$TMPDIR"; ulimit -t %.0f; ulimit -d %d; exec "$@"`, work.Seconds(), memoryKB) // Postgres runs as another user
	command := exec.CommandContext(ctx, "sh", "-c", limits, "sh", t.binary, "-test.short", "-test.failfast", "-test.parallel=6", "-test.run=^"+t.name+"$")
	command.Dir, command.Env = t.dir, slices.Concat(os.Environ(), variables, []string{"TMPDIR=" + scratch})
	command.Stdout, command.Stderr, command.WaitDelay = out, out, spareTime
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := command.Start(); err != nil {
		return 0, err
	}
	err = command.Wait()
	_ = syscall.Kill(-command.Process.Pid, syscall.SIGKILL) // what the test has left running, if anything
	if err != nil && ctx.Err() != nil {
		err = errors.New("hangs")
	}
	return command.ProcessState.UserTime() + command.ProcessState.SystemTime(), err
}
