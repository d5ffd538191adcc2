package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// runAgainst builds this command in the tree of a commit, and runs it there with args.
func runAgainst(ctx context.Context, commit string, args []string) (err error) {
	tree, err := os.MkdirTemp("", "oncebox-histories-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tree)) }()
	fmt.Fprintln(os.Stderr, "building with the library of", commit, "…")
	if err := command(ctx, "git", "clone", "--quiet", "--shared", "--no-checkout", ".", tree); err != nil {
		return fmt.Errorf("run it in the top folder of the repository: %w", err)
	}
	if err := command(ctx, "git", "-C", tree, "checkout", "--quiet", commit); err != nil {
		return err
	}
	for _, ours := range []string{"test/random/histories", "test/random/rig"} {
		theirs := filepath.Join(tree, ours)
		if err := errors.Join(os.RemoveAll(theirs), os.CopyFS(theirs, os.DirFS(ours))); err != nil {
			return err
		}
	}
	if err := os.Remove(filepath.Join(tree, "test/random/histories/sqs.go")); err != nil {
		return err
	}
	built := filepath.Join(tree, "histories")
	if err := command(ctx, "go", "build", "-C", tree, "-trimpath", "-ldflags=-s -w", "-o", built, "./test/random/histories"); err != nil {
		return err
	}
	return command(ctx, built, slices.Concat(args, []string{"-against="})...)
}

func command(ctx context.Context, name string, args ...string) error {
	one := exec.CommandContext(ctx, name, args...)
	one.Stdout, one.Stderr = os.Stdout, os.Stderr
	one.Cancel = func() error { return one.Process.Signal(os.Interrupt) }
	if err := one.Run(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}
