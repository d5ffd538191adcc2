#!/bin/sh
# Usage: tools/api.sh APIDIFF RELEASE…
#
# Fails if the library or the module of a store or of SQS has a change that keeps a program for one of the releases from compiling, unless
# test/repo/testdata/accepted.txt lists it. A release is a commit. Run it in the root of the repository, as `make api` does.
#
# It also fails if a released module does not compile with this library. `go get` upgrades the library alone, and the modules import
# some of its internal packages.
set -eu
apidiff=$(realpath "$1")
shift
export GOWORK=off LC_ALL=C
modules=". consumer/sqs store/mongodb store/redis store/dynamodb"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

for release in "$@"; do
	git cat-file -e "$release^{commit}" 2>/dev/null && continue
	if [ "$(git rev-parse --is-shallow-repository 2>/dev/null)" = true ]; then
		echo "api: this clone is shallow, and lacks the release $release: run git fetch --unshallow" >&2
	else
		echo "api: the release $release is not in the history here: use a full clone of the repository" >&2
	fi
	exit 1
done

# read_api FOLDER FILE writes the API of the module in a folder.
read_api() {
	mkdir -p "$(dirname "$2")"
	(cd "$1" && "$apidiff" -m -w "$work/read" "$(go list -m)")
	mv "$work/read" "$2"
}

for module in $modules; do
	read_api "$module" "$work/now/$module/api"
done
# A release never changes, so its API is read once for each version of Go and of apidiff.
kept=${XDG_CACHE_HOME:-$HOME/.cache}/oncebox/apis-$({ go env GOVERSION; cat tools/go.mod; } | cksum | cut -d ' ' -f 1)
status=0
for release in "$@"; do
	: >"$work/found"
	for module in $modules; do
		git cat-file -e "$release:$module/go.mod" 2>/dev/null || continue
		before=$kept/$release/$module/api
		if [ ! -s "$before" ]; then
			[ -d "$work/$release" ] || { mkdir "$work/$release" && git archive "$release" | tar -x -C "$work/$release"; }
			read_api "$work/$release/$module" "$before"
		fi
		"$apidiff" -m -incompatible "$before" "$work/now/$module/api" >>"$work/found" 2>"$work/log" || { cat "$work/log" >&2; exit 1; }
	done
	sed "s/^- /$release /" "$work/found" | sort >"$work/changes"
	sed -n "/^$release /p" test/repo/testdata/accepted.txt | sort >"$work/accepted"
	if comm -23 "$work/changes" "$work/accepted" | grep .; then
		echo "api: these changes break programs that were written for $release" >&2
		status=1
	elif comm -13 "$work/changes" "$work/accepted" | grep .; then
		echo "api: these changes are no longer found: remove them from test/repo/testdata/accepted.txt" >&2
		status=1
	else
		echo "api: compatible with $release; accepted changes: $(wc -l <"$work/accepted")"
	fi
done

mkdir "$work/mixed"
git ls-files -z -co --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$work/mixed"
for release in "$@"; do
	released=
	for module in ${modules#. }; do
		git cat-file -e "$release:$module/go.mod" 2>/dev/null || continue
		rm -rf "${work:?}/mixed/$module"
		git archive "$release" "$module" | tar -x -C "$work/mixed"
		released="$released ./$module/..."
	done
	[ -n "$released" ] || continue
	# `go mod tidy` needs the packages that their tests import, too.
	if GOWORK= go -C "$work/mixed" build $released && GOWORK= go -C "$work/mixed" list -test -deps $released >/dev/null; then
		echo "api: the modules of $release compile with this library"
	else
		echo "api: the modules of $release do not compile with this library: keep the internal names that they use" >&2
		status=1
	fi
done
exit $status
