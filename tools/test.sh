#!/usr/bin/env bash
# Usage: tools/test.sh 'RACED…' 'ALONE…' 'ALL…'
#
# Runs each test of the packages ALL once: those in RACED under the race detector, and those in ALONE one package at a
# time. In each group, packages start in the order given. Run it in the root of the repository with servers, as
# `make test` does.
#
# With FLAKY=file a test that failed runs again, alone, at most twice, and is listed in the file. More than five failures
# in a group, a panic or a data race fail at once.
set -euo pipefail

# Programs that tests build get the same flags, so they reuse what is compiled; without symbols they link faster.
export GOFLAGS="${GOFLAGS:-} -tags=failpoint -ldflags=-s"
# Above this many bytes the race detector clears its shadow of an allocation by mapping it again, at a fault for each page.
export GORACE="atexit_sleep_ms=0 clear_shadow_mmap_threshold=16777216"

# group PACKAGES FLAG… leaves vetting to `make vet`. The timeout is for what hangs, on a busy machine too.
group() {
	local packages=${1//$'\n'/ } status=0
	shift
	[ -n "$packages" ] || return 0
	local flags=(-vet=off -count=1 -timeout 40m "$@")
	if [ -z "${FLAKY:-}" ]; then
		go test "${flags[@]}" $packages
		return
	fi
	.bin/gotestsum --format standard-verbose --hide-summary skipped --rerun-fails=2 --rerun-fails-max-failures=5 \
		--rerun-fails-abort-on-data-race --rerun-fails-report="$FLAKY.part" --packages="$packages" -- "${flags[@]}" || status=$?
	[ ! -e "$FLAKY.part" ] || { cat "$FLAKY.part" >>"$FLAKY" && rm "$FLAKY.part"; }
	return $status
}

race=(-race)
if ! command -v gcc >/dev/null && ! command -v clang >/dev/null; then
	echo "test: running without the race detector, which needs a C compiler (Debian: apt-get install gcc libc6-dev)"
	race=()
fi

all=$(go list $1 $2 $3)
raced=$(go list $1)
alone=$([ -z "$2" ] || go list $2)
status=0
# More at once is slower: tests that poll, or that kill by the clock, do more work the longer they take.
group "$(grep -xF "$raced" <<<"$alone")" "${race[@]}" -p 1 -parallel 6 || status=$?
group "$(grep -vxF "$alone" <<<"$raced")" "${race[@]}" -p 2 -parallel 6 || status=$?
group "$(grep -vxF "$raced" <<<"$alone")" -p 1 -parallel 6 || status=$?
group "$(grep -vxF -e "$raced" -e "$alone" <<<"$all")" -p 3 -parallel 4 || status=$?
exit $status
