package kafkad

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// classArchive is Java's archive of the classes that a broker loads, which almost halves the work of a start. It is
// kept beside the libraries. The first broker on a machine lists its classes, and the second has the archive built, so
// that a single start never waits for that. Java ignores an archive that another version of it has made.
//
// Only the holder of [daemon.Turn] may use it.
type classArchive struct{ java, jars string }

func (a classArchive) file() string { return a.jars + ".jsa" }

func (a classArchive) list() string { return a.jars + ".classes" }

// options returns what Java needs to use the archive, or nothing if there is none.
func (a classArchive) options(ctx context.Context) []string {
	if !exists(a.file()) && exists(a.list()) {
		a.build(ctx)
	}
	if found, err := os.Stat(a.file()); err != nil || found.Size() == 0 {
		return nil
	}
	return []string{"-XX:SharedArchiveFile=" + a.file()}
}

// build leaves an empty file if this Java can't make archives, so that it is not asked again.
func (a classArchive) build(ctx context.Context) {
	unfinished := a.file() + ".new"
	_ = os.Remove(unfinished) // Java leaves it read-only
	dump := exec.CommandContext(ctx, a.java, slices.Concat(quickStart, []string{
		"-Xshare:dump", "-XX:SharedClassListFile=" + a.list(), "-XX:SharedArchiveFile=" + unfinished, "-cp", filepath.Join(a.jars, "*"),
	})...)
	if dump.Run() == nil {
		_ = os.Rename(unfinished, a.file())
	} else if ctx.Err() == nil {
		_ = os.WriteFile(a.file(), nil, 0o644)
	}
}

// listing returns what makes a broker list its classes in dir, if no list is kept yet. Call keep when it is ready.
func (a classArchive) listing(dir string) (options []string, keep func()) {
	if exists(a.list()) {
		return nil, func() {}
	}
	growing := filepath.Join(dir, "classes")
	return []string{"-XX:DumpLoadedClassList=" + growing}, func() {
		if classes, err := os.ReadFile(growing); err == nil {
			_ = os.WriteFile(a.list(), classes[:bytes.LastIndexByte(classes, '\n')+1], 0o644)
		}
	}
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
