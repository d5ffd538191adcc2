package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// leftFile holds the [left] of a `make test/all` that has not passed. One that passes removes the file.
const leftFile = ".ci/left"

// left is what a run of all layers has not shown. Every other package has passed in full at that commit.
type left struct {
	Commit   string   `json:"commit"`
	Seed     string   `json:"seed"`
	Packages []string `json:"packages"`
}

// readLeft returns the zero value if there is no such file.
func readLeft() (found left, err error) {
	text, err := os.ReadFile(leftFile)
	if errors.Is(err, fs.ErrNotExist) {
		return found, nil
	} else if err == nil {
		err = json.Unmarshal(text, &found)
	}
	return found, err
}

// note stores what is left, unless the tree has differed from the commit. A failure that belongs to no package leaves everything in doubt.
func (l left) note(ctx context.Context) error {
	if len(l.Packages) == 0 || l.Commit == "" || l.Commit != cleanCommit(ctx) {
		return nil
	}
	fmt.Printf("test: %s now lists the %d packages that have not passed; if you commit that file, CI runs them, and what changes from here on\n", leftFile, len(l.Packages))
	text, _ := json.MarshalIndent(l, "", "\t") // strings always encode
	return os.WriteFile(leftFile, append(text, '\n'), 0o644)
}

// addLeft adds the packages in full, with the seed at which they have failed. It passes over those that are gone.
func (p *plan) addLeft(tree tree, l left) {
	p.seed = l.Seed
	for _, dir := range l.Packages {
		if pkg := tree[dir]; pkg != nil {
			p.addTests(pkg, pkg.tests, true, "has not passed make test/all")
		}
	}
}
