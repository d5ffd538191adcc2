#!/bin/sh
# Usage: run.sh SCENE [flags]
# A scene is BROKER:FAULT,FAULT,… as in README.md. Needs Linux, root, iproute2, nftables, Postgres, and Java or RabbitMQ for their scenes.
# OUT=FOLDER keeps the logs, metrics and each order's times. BUILT=FOLDER keeps the programs; those found there are not built again.
set -eu
checkout=$(cd "$(dirname "$0")/../.." && pwd)
scene=$1
shift
work=$(mktemp -d)
chmod 755 "$work"
prefix="oncebox$$-"
made=
clean() { # ends what runs in the rig's own namespaces, and deletes those
	for host in $made; do
		for pid in $(ip netns pids "$prefix$host"); do kill -9 "$pid" 2>/dev/null || true; done
	done
	for host in $made; do ip netns delete "$prefix$host"; done
	sleep 1
	rm -rf "$work"
}
trap clean EXIT
trap 'exit 130' INT TERM

built=${BUILT:-$work/built}
mkdir -p "$built" "${OUT:-$work/out}"
[ -x "$built/rig" ] || (cd "$checkout" && go build -ldflags=-s -buildvcs=false -o "$built/rig" ./test/partitions)
[ -x "$built/oncebox" ] || (cd "$checkout" && go build -ldflags=-s -buildvcs=false -o "$built/" ./cmd/oncebox)
case $scene in
kafka*)
	RIG_KAFKA="${XDG_CACHE_HOME:-$HOME/.cache}/oncebox/kafka-$(sed -n 's/^const Version = "\(.*\)"/\1/p' "$checkout/test/env/kafkad/jars.go")"
	[ -d "$RIG_KAFKA" ] || (cd "$checkout" && go run ./test/env -kafka -- true)
	export RIG_KAFKA
	;;
nats*) [ -x "$built/nats-server" ] || (cd "$checkout/test" && go build -ldflags=-s -buildvcs=false -o "$built/nats-server" github.com/nats-io/nats-server/v2) ;;
rabbitmq*) export RIG_RABBITMQ="${RABBITMQ_BIN:-$(ls -d /usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin | tail -1)}" ;;
esac
cp "$built"/* "$work"
export RIG_PGBIN="${POSTGRES_BIN:-$(pg_config --bindir)}" RIG_PREFIX="$prefix" RIG_WORK="$work" RIG_OUT="$(cd "${OUT:-$work/out}" && pwd)"

# The bridge and every link are made inside the namespaces, so the machine's own network stays as it is.
for entry in hub:1 pg:2 b1:11 b2:12 b3:13 s1:21 s2:22 s3:23; do
	host=${entry%:*}
	ip netns add "$prefix$host"
	made="$made $host"
	if [ "$host" = hub ]; then
		ip -n "${prefix}hub" link add eth0 address 02:00:00:00:00:01 type bridge
	else
		ip -n "${prefix}hub" link add "to-$host" type veth peer name eth0 netns "$prefix$host"
		ip -n "${prefix}hub" link set "to-$host" master eth0 up
	fi
	ip -n "$prefix$host" address add "10.77.0.${entry#*:}/24" dev eth0
	ip -n "$prefix$host" link set eth0 up
	ip -n "$prefix$host" link set lo up
done
ip netns exec "${prefix}hub" timeout 45m "$work/rig" "$@" "$scene" &
wait $!
