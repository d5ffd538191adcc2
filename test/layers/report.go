package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// tellEvery is how long nothing is said at most.
const tellEvery = 10 * time.Second

// secret matches what test/operations/hygiene marks.
var secret = regexp.MustCompile(`canary[A-Z2-7]{26}`)

// report reads the output of go test -json. It prints a line for each package, and the output of what fails.
type report struct {
	mu       sync.Mutex // guards the rest
	out      io.Writer
	partial  []byte // a line without its end
	activity string // when no package runs
	spoke    time.Time
	running  map[string]map[string]*strings.Builder // the output so far, by package and test
	ended    map[string]bool                        // tests, each behind its package
	packages int                                    // that have ended
	passed   []string                               // the folders of those that go test has passed
	faults   []string
}

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

func newReport(out io.Writer) *report {
	return &report{out: out, running: make(map[string]map[string]*strings.Builder), ended: make(map[string]bool)}
}

// Write implements [io.Writer]. Lines that are no events pass through.
func (r *report) Write(text []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.partial = append(r.partial, text...)
	for {
		line, rest, whole := bytes.Cut(r.partial, []byte("\n"))
		if !whole {
			return len(text), nil
		}
		r.partial = rest
		var e event
		if json.Unmarshal(line, &e) != nil || e.Action == "" {
			e = event{Action: "build-output", Output: string(line) + "\n"}
		}
		r.note(e)
	}
}

func (r *report) note(e event) {
	dir := path.Join(".", strings.TrimPrefix(e.Package, module))
	name, outputs := strings.TrimSpace(dir+" "+e.Test), r.running[dir]
	if secret.MatchString(e.Output) {
		r.faults = append(r.faults, name+" prints a secret of the tests")
	}
	switch {
	case e.Action == "build-output":
		r.say(e.Output)
	case e.Action == "start":
		r.running[dir] = make(map[string]*strings.Builder)
	case outputs == nil:
	case e.Action == "output" && !strings.HasPrefix(e.Output, "=== "):
		if outputs[e.Test] == nil {
			outputs[e.Test] = new(strings.Builder)
		}
		outputs[e.Test].WriteString(e.Output)
	case e.Action != "pass" && e.Action != "fail" && e.Action != "skip":
	case e.Test != "":
		r.endTest(e, name, outputs[e.Test])
		delete(outputs, e.Test)
	default:
		r.endPackage(e, dir)
	}
}

func (r *report) endTest(e event, name string, output *strings.Builder) {
	if !strings.Contains(e.Test, "/") {
		r.ended[name] = true
	}
	// go test files the report of a race under the test that has printed last, which may be one that passes.
	if output != nil && (e.Action != "pass" || strings.Contains(output.String(), "WARNING: DATA RACE")) {
		r.say(output.String())
	}
	if e.Action == "pass" {
		return
	}
	if e.Action == "skip" {
		name += " skips itself"
	}
	if !slices.ContainsFunc(r.faults, func(fault string) bool { return strings.HasPrefix(fault, name+"/") }) {
		r.faults = append(r.faults, name)
	}
}

// endPackage prints what the package itself has printed, such as a table of brokers. After a panic or a timeout, the tests
// that have not ended hold the reason.
func (r *report) endPackage(e event, dir string) {
	outputs := r.running[dir]
	delete(r.running, dir)
	if r.packages++; e.Action == "pass" {
		r.passed = append(r.passed, dir)
	}
	for _, test := range slices.Backward(slices.Sorted(maps.Keys(outputs))) {
		if text := outputs[test].String(); e.Action == "fail" {
			r.say(text)
		} else if test == "" {
			_, table, _ := strings.Cut(text, "PASS\n")
			r.say(table)
		}
	}
	if e.Action == "fail" && !slices.ContainsFunc(r.faults, func(fault string) bool { return strings.HasPrefix(fault, dir+" ") }) {
		r.faults = append(r.faults, dir)
	}
}

func (r *report) say(text string) {
	r.spoke = time.Now()
	fmt.Fprint(r.out, text)
}

// doing says what goes on.
func (r *report) doing(activity string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.activity = activity
	r.say("test: " + activity + " …\n")
}

// tell says how it goes whenever nothing else was said for a while, until stop is called.
func (r *report) tell(packages int) (stop func()) {
	began, tick, stopped := time.Now(), time.NewTicker(time.Second), make(chan struct{})
	var telling sync.WaitGroup
	telling.Go(func() {
		for {
			select {
			case <-stopped:
				return
			case <-tick.C:
			}
			r.mu.Lock()
			if activity := r.activity; time.Since(r.spoke) >= tellEvery {
				if len(r.running) > 0 {
					activity = "running " + strings.Join(slices.Sorted(maps.Keys(r.running)), ", ")
				}
				r.say(fmt.Sprintf("test: %.0f s, %d of %d packages are done; %s\n", time.Since(began).Seconds(), r.packages, packages, activity))
			}
			r.mu.Unlock()
		}
	})
	return func() {
		tick.Stop()
		close(stopped)
		telling.Wait()
	}
}

// verdict names what has failed, since the end of a log may be all that is kept. Each test of the plan must have run.
func (r *report) verdict(p *plan) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.faults) > 0 {
		return errors.New("  " + strings.Join(slices.Compact(r.faults), "\n  "))
	}
	for dir, c := range p.choices {
		if test := r.firstNotRun(dir, c); test != "" {
			return fmt.Errorf("  %s %s has not run", dir, test)
		}
	}
	return nil
}

// firstNotRun returns a chosen test of a package that has not ended, or "".
func (r *report) firstNotRun(dir string, c *choice) string {
	for _, test := range c.tests {
		if !r.ended[dir+" "+test] && !strings.HasPrefix(test, "Example") { // one without output is only compiled
			return test
		}
	}
	return ""
}

// unpassed returns the packages of a plan that have a fault, or have not run to their end.
func (r *report) unpassed(p *plan) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.choices)), func(dir string) bool {
		hasFault := slices.ContainsFunc(r.faults, func(fault string) bool { return strings.HasPrefix(fault+" ", dir+" ") })
		return slices.Contains(r.passed, dir) && !hasFault && r.firstNotRun(dir, p.choices[dir]) == ""
	})
}
