#!/usr/bin/env bash
# Usage: tools/lint.sh RELEASE FLAGS_AND_PACKAGES…
#
# Runs golangci-lint, and fails for a finding in a line that was written after the release. A line that was only
# moved, also into another file, is as old as before. Run it in the root of the repository, as `make lint` does.
set -euo pipefail
release=$1
shift
version=2.12.2
home=${XDG_CACHE_HOME:-$HOME/.cache}/oncebox/golangci-lint-$version
linter=$home/bin/golangci-lint
if [ ! -x "$linter" ]; then
	echo "lint: installing golangci-lint $version"
	# conda-forge has it built; building it takes minutes.
	{ command -v micromamba >/dev/null && micromamba create -q -y -p "$home" -c conda-forge "golangci-lint=$version"; } ||
		GOWORK=off GOFLAGS= GOBIN=$home/bin go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$version"
fi

# Cached findings name their files by absolute paths, so clones can't share a cache.
export GOLANGCI_LINT_CACHE=$PWD/.bin/lint-cache
found=$("$linter" run --new-from-rev "$release" --issues-exit-code 0 --show-stats=false --max-same-issues 0 --max-issues-per-linter 0 \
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
