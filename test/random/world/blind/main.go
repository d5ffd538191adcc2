// Command blind shows that the world's judge is not blind. It takes guards out of the product, one at a time, and says after how many
// histories that was noticed. `make world/blind` runs it, in the top folder of the repository. Arguments name the guards to try.
//
// No file of the product changes. One test binary is built with an overlay, in which a variable of the environment chooses the guard.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const variable = "ONCEBOX_WITHOUT"

func main() {
	histories := flag.Int("histories", 5000, "after how many histories a guard's absence counts as unnoticed")
	seed := flag.Uint64("seed", 1, "the seed of the first history")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, flag.Args(), *seed, *histories)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "blind:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, only []string, seed uint64, histories int) (err error) {
	folder, err := os.MkdirTemp("", "oncebox-blind-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	world, err := build(ctx, folder)
	if err != nil {
		return err
	}
	tried, unnoticed := 0, 0
	for _, one := range guards {
		if len(only) > 0 && !slices.Contains(only, one.name) {
			continue
		}
		number, fault, err := play(ctx, world, one.name, seed, histories)
		if err != nil {
			return err
		}
		if tried++; number == 0 {
			unnoticed++
			fmt.Printf("%-15s unnoticed: %s\n", one.name, one.without)
			continue
		}
		if again, _, err := play(ctx, world, "", seed+number-1, 1); again > 0 || err != nil {
			return errors.Join(fmt.Errorf("the history of seed %d also fails with all guards", seed+number-1), err)
		}
		fmt.Printf("%-15s history %5d  %s\n", one.name, number, fault)
	}
	if fmt.Printf("BLIND guards=%d unnoticed=%d\n", tried, unnoticed); unnoticed > 0 || tried == 0 {
		return errors.New("the world has not shown the need for every guard")
	}
	return nil
}

// faultLine matches the line in which the world reports a kind of fault.
var faultLine = regexp.MustCompile(`(?m)^(\w+), \d+ times, first in history (\d+): (.*)$`)

// play returns the number of a history that fails without a guard, from 1, or else zero.
func play(ctx context.Context, world, without string, seed uint64, histories int) (number uint64, fault string, err error) {
	playing := exec.CommandContext(ctx, world, "-test.run=TestWorld_", "-first", "-shrink=0", fmt.Sprint("-seed=", seed), fmt.Sprint("-histories=", histories))
	playing.Env = append(os.Environ(), variable+"="+without)
	out, err := playing.CombinedOutput()
	if err == nil {
		return 0, "", nil
	}
	if line := faultLine.FindStringSubmatch(string(out)); line != nil {
		number, err = strconv.ParseUint(line[2], 10, 64)
		return number, line[1] + ": " + line[3], err
	}
	return 0, "", fmt.Errorf("without %q: %w\n%s", without, err, out)
}

// build returns the path of the world's test binary.
func build(ctx context.Context, folder string) (string, error) {
	files, err := withCuts(".")
	if err != nil {
		return "", err
	}
	replace := make(map[string]string)
	for name, text := range files {
		replace[name] = filepath.Join(folder, fmt.Sprint(len(replace), ".go"))
		err = errors.Join(err, os.WriteFile(replace[name], []byte(text), 0o600))
	}
	overlay, world := filepath.Join(folder, "overlay.json"), filepath.Join(folder, "world")
	listed, _ := json.Marshal(map[string]any{"Replace": replace}) // texts always encode
	if err := errors.Join(err, os.WriteFile(overlay, listed, 0o600)); err != nil {
		return "", err
	}
	compile := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", world, "./test/random/world")
	compile.Stdout, compile.Stderr = os.Stdout, os.Stderr
	return world, compile.Run()
}

var packageClause = regexp.MustCompile(`(?m)^package \w+$`)

// withCuts returns the files that differ from those in a folder, by their paths in it.
func withCuts(root string) (map[string]string, error) {
	files := make(map[string]string)
	for _, one := range guards {
		for _, c := range one.cuts {
			if files[c.file] == "" {
				text, err := os.ReadFile(filepath.Join(root, c.file))
				if err != nil {
					return nil, err
				}
				files[c.file] = string(text)
				files[filepath.Join(filepath.Dir(c.file), "without.go")] = fmt.Sprintf("%s\nimport \"os\"\nvar guardToOmit = os.Getenv(%q)\n", packageClause.Find(text), variable)
			}
			if places := strings.Count(files[c.file], c.before); places != 1 {
				return nil, fmt.Errorf("guard %s: %s has %q %d times: move the cut in guards.go to where the guard is now", one.name, c.file, c.before, places)
			}
			files[c.file] = strings.Replace(files[c.file], c.before, fmt.Sprintf("if guardToOmit == %q { %s }\n%s", one.name, c.statement, c.before), 1)
		}
	}
	return files, nil
}
