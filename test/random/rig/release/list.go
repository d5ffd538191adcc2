package release

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var listed = regexp.MustCompile(`(?m)^RELEASES := (\S.*)`)

// All returns the releases of the Makefile, oldest first. It must be called within the repository.
func All(ctx context.Context) ([]string, error) {
	top, err := output(ctx, "", "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, err
	}
	makefile, err := os.ReadFile(filepath.Join(top, "Makefile"))
	if err != nil {
		return nil, err
	}
	line := listed.FindSubmatch(makefile)
	if line == nil {
		return nil, errors.New("the Makefile lists no RELEASES")
	}
	return strings.Fields(string(line[1])), nil
}

// Last returns the latest of [All], which is the only one that has to run beside this tree.
func Last(ctx context.Context) (string, error) {
	all, err := All(ctx)
	if err != nil {
		return "", err
	}
	return all[len(all)-1], nil
}
