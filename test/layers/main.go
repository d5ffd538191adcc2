// Command layers runs the tests of the repository: one layer, all of them, or what a change can affect. It is what
// `make test` and `make test/NAME` call, in the top folder.
//
//	layers [-plan] [-release COMMIT] quick|LAYER|all|race|changed
//
//	layers.go  which package is in which layer, what a layer needs, and its short form: start here
//	plan.go    which tests of which packages run
//	changed.go what a change can affect
//	left.go    what a run of all layers has not shown
//	inputs.go  the files and programs that a test uses, which its imports do not show
//	run.go     the servers, and go test
//	report.go  progress, failures and the last line
//
// No test is rerun. A test that skips itself or does not run fails the run, and so does a marked secret in any output.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) > 2 && os.Args[1] == launchArgument {
		fmt.Fprintln(os.Stderr, "test:", launch(os.Args[2:]))
		os.Exit(1)
	}
	onlyPlan := flag.Bool("plan", false, "print what would run, and run nothing")
	release := flag.String("release", "", "the last release, which is the base of changes if "+passedFile+" names none")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := test(ctx, flag.Arg(0), *release, *onlyPlan)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "test:", err)
		os.Exit(1)
	}
}

func test(ctx context.Context, name, release string, onlyPlan bool) error {
	began := time.Now()
	p, err := planOf(ctx, name, release)
	if err != nil {
		return err
	}
	if name == "changed" || onlyPlan {
		p.print(os.Stdout)
	}
	if onlyPlan {
		return nil
	}
	if err := p.missing(); err != nil {
		return err
	}
	seed, commit := "", ""
	if name == "all" {
		if os.Getenv(seedVariable) == "" {
			if err := os.Setenv(seedVariable, fmt.Sprint(1+rand.Uint32()/2)); err != nil {
				return err
			}
		}
		seed, commit = fmt.Sprintf(" with %s=%s", seedVariable, os.Getenv(seedVariable)), cleanCommit(ctx)
		fmt.Printf("test: every test in full,%s\n", seed)
	}
	if p.seed != "" {
		if err := os.Setenv(seedVariable, p.seed); err != nil {
			return err
		}
	}
	r := newReport(os.Stdout)
	if err := errors.Join(p.run(ctx, r), r.verdict(p)); err != nil {
		err = errors.Join(err, left{commit, os.Getenv(seedVariable), r.unpassed(p)}.note(context.WithoutCancel(ctx)))
		return fmt.Errorf("FAIL: %s%s, after %v: %w", name, seed, time.Since(began).Round(time.Second), err)
	}
	if commit != "" && commit == cleanCommit(ctx) {
		if err := notePassed(commit); err != nil {
			return err
		}
	}
	what, besides := name, ""
	if name == quick {
		what, besides = "the core, on Postgres and NATS", ". For more: make test/all, or make test/NAME with a layer: "+strings.Join(layerNames(), " ")
	}
	fmt.Printf("PASS: %s: %d tests in %d packages%s, %v%s\n", what, len(r.ended), r.packages, seed, time.Since(began).Round(time.Second), besides)
	return nil
}
