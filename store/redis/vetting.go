package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	goredis "github.com/redis/go-redis/v9"

	"github.com/oncebox/oncebox/store"
)

// Vet is as in [items.Table]. A cluster's primary that does not answer is vetted the next time, so that the others go on.
func (t *table) Vet(ctx context.Context) error {
	if t.cluster == nil {
		return t.vet(ctx, t.single)
	}
	var mu sync.Mutex // guards the two
	var refusal error
	passed := false
	down := t.cluster.ForEachMaster(ctx, func(ctx context.Context, primary *goredis.Client) error {
		err := t.vet(ctx, primary)
		mu.Lock()
		defer mu.Unlock()
		if passed = passed || err == nil; err != nil && !errors.Is(err, store.ErrUnavailable) {
			refusal = fmt.Errorf("%s: %w", primary.Options().Addr, err)
		}
		return err
	})
	if refusal != nil || passed {
		return refusal
	}
	if errors.Is(down, store.ErrUnavailable) {
		return down
	}
	return unavailable(down)
}

// info is a server's answer to INFO, which managed services allow.
type info map[string]string

func infoOf(ctx context.Context, primary *goredis.Client) (info, error) {
	said, err := primary.Info(ctx).Result()
	fields := make(info)
	for line := range strings.Lines(said) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	return fields, needed("info", err)
}

func (i info) hasFile() bool { return i["aof_enabled"] == "1" }

// These services name themselves; docs/redis.md has what their documents promise.
func (i info) isElastiCache() bool { return i["os"] == "Amazon ElastiCache" }
func (i info) isMemoryDB() bool    { return i["os"] == "Amazon MemoryDB" }
func (i info) isUpstash() bool     { return i["upstash_version"] != "" }

func isUnknownCommand(err error) bool { return goredis.HasErrorPrefix(err, "unknown command") }

// needed tells the refusal of a command from an outage.
func needed(command string, err error) error {
	switch {
	case goredis.IsPermissionError(err):
		return fmt.Errorf("%w: the user needs +%s, on the keys of the store's prefix", store.ErrNoRights, command)
	case isUnknownCommand(err):
		return fmt.Errorf("the server has no command %s, which the store needs", strings.ToUpper(command))
	}
	return unavailable(err)
}

func (t *table) vet(ctx context.Context, primary *goredis.Client) error {
	said, err := infoOf(ctx, primary)
	if err != nil {
		return err
	}
	major, _, _ := strings.Cut(said["redis_version"], ".") // Valkey says 7.2.4
	switch version, _ := strconv.Atoi(major); {
	case version < 7:
		return fmt.Errorf("the server has version %s: the store needs Redis 7.0 or later, or Valkey", cmp.Or(said["redis_version"], "unknown"))
	case said["maxmemory_policy"] != "noeviction":
		return fmt.Errorf("the server's maxmemory-policy is %s, which forgets claims: set it to noeviction, and keep caches on another server",
			cmp.Or(said["maxmemory_policy"], "unknown"))
	case said["role"] != "master" && t.cluster != nil: // the client has yet to hear of a failover
		return unavailable(errors.New("a primary has become a replica"))
	case said["role"] != "master":
		// A service may have given the name to a new primary. The client drops a connection only when that refuses a write.
		primary.Del(ctx, t.tags[0]+probeName)
		return errors.New("the server is a replica: connect to the primary, or through Sentinel")
	case said["cluster_enabled"] == "1" && t.cluster == nil:
		return errors.New("the server is part of a cluster: use a *redis.ClusterClient")
	case t.config.Keeps == MayForget:
		return nil
	}
	set, err := t.settingsOf(ctx, primary)
	if err != nil {
		return err
	}
	return t.vetKeeps(said, set)
}

// settings are what CONFIG says.
type settings struct {
	// fsync is empty if it can't be read.
	fsync string
	// managed means that there is no such command, so the user can't have an append-only file.
	managed bool
}

// settingsOf does not ask a primary again that has refused, since a server logs what it denies.
func (t *table) settingsOf(ctx context.Context, primary *goredis.Client) (settings, error) {
	found, _ := t.settings.Load(primary.Options().Addr)
	if set, has := found.(settings); has {
		return set, nil
	}
	said, err := primary.ConfigGet(ctx, "appendfsync").Result()
	if _, answered := errors.AsType[goredis.Error](err); err != nil && !answered {
		return settings{}, unavailable(err)
	}
	set := settings{said["appendfsync"], isUnknownCommand(err)}
	if set.fsync == "" {
		t.settings.Store(primary.Options().Addr, set)
	}
	return set, nil
}

// vetKeeps refuses a server that contradicts what the user has said of it. Of a managed service that does not name itself, only the
// user can know whether it is durable by other means.
func (t *table) vetKeeps(said info, set settings) error {
	waits, managed := t.config.Keeps.replicas > 0, set.managed || said.isElastiCache()
	switch {
	case said.isMemoryDB():
	case said.isUpstash():
		return errors.New("Upstash is only eventually consistent: choose MayForget, or another server")
	case said.isElastiCache() && !waits:
		return errors.New("ElastiCache loses writes in a failover: choose ByReplicas, or MayForget")
	case !waits && cmp.Or(said["connected_slaves"], "0") != "0":
		return errors.New("the server has replicas, which can lack its last writes when they take over: choose ByReplicas, or MayForget")
	case managed:
	case !said.hasFile():
		return errors.New("the server has no append-only file, so a restart loses its claims: set appendonly yes and appendfsync always, or choose MayForget")
	case set.fsync != "" && set.fsync != "always":
		return fmt.Errorf("the server has appendfsync %s, so a power cut loses its last claims: set appendfsync always, or choose MayForget", set.fsync)
	}
	return nil
}

// lacking returns the rights that a writer lacks, if the server can tell. A script that meets such a command ends half done.
const lacking = `#!lua flags=no-writes,allow-oom
local key, lacks = KEYS[1], {}
for _, words in ipairs(redis.acl_check_cmd and {
  {'evalsha', '0', '0'}, {'get', key}, {'set', key, '0'}, {'getrange', key, '0', '0'}, {'del', key}, {'bitfield', key},
  {'zadd', key, '0', '0'}, {'zrem', key, '0'}, {'zrange', key, '0', '0'}, {'time'},
} or {}) do
  local known, allowed = pcall(redis.acl_check_cmd, unpack(words))
  if not (known and allowed) then lacks[#lacks + 1] = '+' .. words[1] end
end
return table.concat(lacks, ' ')`

// vetWriter refuses a server or a user without a command that writes need.
func (t *table) vetWriter(ctx context.Context) (err error) {
	for group := range t.triesForAny() {
		var lacks string
		command := "eval"
		err = t.on(ctx, t.tags[group], func(primary *goredis.Client) (err error) {
			if lacks, err = primary.Eval(ctx, lacking, []string{t.tags[group] + probeName}).Text(); err == nil && t.config.Keeps.replicas > 0 {
				command, err = "wait", primary.Do(ctx, "wait", 0, 1).Err()
			}
			return err
		})
		if lacks != "" {
			return fmt.Errorf("%w: the user needs %s", store.ErrNoRights, lacks)
		}
		if err = needed(command, err); !errors.Is(err, store.ErrUnavailable) {
			break
		}
	}
	return err
}
