#!/usr/bin/env bash
# Usage: tools/lint.sh RELEASE FLAGS_AND_PACKAGES…
#
# Runs golangci-lint, and fails for a finding in a line that was written after the release. A line that was only
# moved, also into another file, is as old as before. Run it in the root of the repository, as `make lint` does.
set -euo pipefail
release=$1
shift
version=2.16.0
home=${XDG_CACHE_HOME:-$HOME/.cache}/oncebox/golangci-lint-$version
linter=$home/bin/golangci-lint
if [ ! -x "$linter" ]; then
	echo "lint: installing golangci-lint $version"
	# conda-forge has it built; building it takes minutes.
	{ command -v micromamba >/dev/null && micromamba create -q -y -p "$home" -c conda-forge "golangci-lint=$version"; } ||
		GOWORK=off GOFLAGS= GOBIN=$home/bin go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
fi

# The linter's cache names files by absolute paths, and filling it takes minutes. So every clone is copied to one place.
exec 9>"$home/lock"
! command -v flock >/dev/null || flock 9
copy=$home/copy
rm -rf "$copy" && mkdir "$copy"
git ls-files -z -co --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$copy"
history=$(git rev-parse --absolute-git-dir)
found=$(cd "$copy" && GIT_DIR=$history GIT_WORK_TREE=$copy GOLANGCI_LINT_CACHE=$home/cache \
	"$linter" run --new-from-rev "$release" --issues-exit-code 0 --show-stats=false --max-same-issues 0 --max-issues-per-linter 0 \
	--output.text.path stdout --output.text.print-issued-lines=false --output.text.colors=false "$@")

# old FILE LINE succeeds if the release has the line: git blame marks its commit with ^.
old() { [[ $(git blame -s -w -M -C -C -L "$2,$2" "^$release" -- "$1" 2>/dev/null) == ^* ]]; }

status=0
while IFS= read -r finding; do
	IFS=: read -r file line _ <<<"$finding"
	if [ -n "$finding" ] && { [[ $finding == *'(typecheck)' ]] || ! old "$file" "$line"; }; then
		echo "$finding"
		status=1
	fi
done <<<"$found"
[ $status -ne 0 ] || echo "lint: no finding in what is new since $release"
exit $status
