package child

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
)

// BuildWith compiles test files of the current package with a release's code, in a folder that it makes. With -trimpath, Go's cache keeps
// the release's packages. The release gets this file too, since those tests may call it.
func BuildWith(ctx context.Context, release, folder string, files ...string) (binary string, err error) {
	const script = `to=$1 release=$2 top=$(git rev-parse --show-toplevel) here=internal/testing/child && shift 2 &&
		mkdir -p "$to/test/ours" "$to/$here" && git -C "$top" archive -o "$to/tree.tar" "$release" && tar -xf "$to/tree.tar" -C "$to" &&
		cp "$top/$here/release.go" "$to/$here" && cp -R "$@" "$to/test/ours" &&
		cd "$to" && go test -c -vet=off -trimpath -ldflags='-s -w' -o released ./test/ours`
	if out, err := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh", folder, release}, files...)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s, which needs a clone with its history: %w: %s", release, err, out)
	}
	return filepath.Join(folder, "released"), nil
}
