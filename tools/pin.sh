#!/bin/sh
# Usage: tools/pin.sh write|check|install|require VERSION|tidy
#
# Outside a clone, a store, its command or consumer/sqs is built with the commit or release of this repository that its go.mod requires: its pin.
#
#   write    pins them to the last commit that HEAD shares with main, whose hash stays
#   check    fails if one of them does not compile with its pin
#   install  installs the four commands of HEAD as a user does, and runs them
#   require  is the first half of write, for any version
#   tidy     is the second, which needs that version to exist
#
# Run it in the root of the repository. It takes commits from this clone, so none has to be published.
set -eu
library=github.com/oncebox/oncebox
stores="mongodb redis dynamodb"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM

# as_user makes go fetch the library from this clone, into a module cache that is removed.
as_user() {
	clone=$(git rev-parse --path-format=absolute --git-common-dir)
	GOPROXY=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
	export GOPROXY GOWORK=off GOMODCACHE="$work/modules" GONOPROXY=$library GONOSUMDB=$library GOFLAGS="${GOFLAGS:-} -modcacherw -trimpath"
	export GIT_ALLOW_PROTOCOL=file GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$clone.insteadOf" GIT_CONFIG_VALUE_0=https://$library
}

require() {
	go mod edit -require "$library@$1" consumer/sqs/go.mod
	for store in $stores; do
		go mod edit -require "$library@$1" "store/$store/go.mod"
		go mod edit -require "$library@$1" -require "$library/store/$store@$1" "cmd/$store/go.mod"
	done
}

tidy() {
	for store in $stores; do
		go -C "cmd/$store" mod tidy
	done
}

case ${1:-} in
require)
	require "$2"
	;;
tidy)
	as_user
	tidy
	;;
write)
	commit=$(git merge-base HEAD main)
	as_user
	# Go names the commit after the last tag before it, so that it counts as later than that release.
	version=$(go -C "$work" list -m -f '{{.Version}}' "$library@$commit")
	require "$version"
	tidy
	echo "pin: $version"
	;;
check)
	commit=$(sed -n "s|^	$library \(v.*-\)\{0,1\}||p" store/redis/go.mod) # a tag, or the end of a pseudo-version; test/repo checks that all have the same
	git archive "$commit" | tar -x -C "$work"
	# Commands come first, since they get the pinned stores.
	for module in $(printf 'cmd/%s ' $stores) $(printf 'store/%s ' $stores) consumer/sqs; do
		rm -rf "${work:?}/$module"
		cp -R "$module" "$work/$module"
		go -C "$work" work use "./$module" # the commit may be older than the module
		go -C "$work" list -trimpath -export "./$module/..." >/dev/null && continue
		echo "pin: users can't build $module, because $commit is too old for it: run make pin on main" >&2
		exit 1
	done
	echo "pin: all compile with $commit; commits since then: $(git rev-list --count "$commit..HEAD")"
	;;
install)
	commit=$(git rev-parse HEAD)
	as_user
	for store in "" $stores; do
		GOBIN=$work go -C "$work" install "$library/cmd/${store:+$store/}oncebox@$commit"
		"$work/oncebox" --version
	done
	;;
*)
	echo "usage: tools/pin.sh write|check|install|require VERSION|tidy" >&2
	exit 2
	;;
esac
