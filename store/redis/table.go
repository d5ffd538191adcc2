package redis

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	goredis "github.com/redis/go-redis/v9"

	outages "github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/clock"
	"github.com/oncebox/oncebox/store/internal/items"
)

// groups is how many hash tags the keys have. A script's keys share one, so it runs on a cluster.
//
// Invariant: it is part of what is stored.
const groups = 64

// revisionBytes begin each value.
const revisionBytes = 8

var (
	//go:embed lists.lua
	listing string
	//go:embed write.lua
	writing string
)

// A script with a first line like these is refused as a whole when the server is full, unless it has the flag allow-oom; see
// https://redis.io/docs/latest/develop/programmability/lua-api/#script_flags
var (
	opening    = newScript("#!lua\n" + listing + writing)
	ending     = newScript("#!lua flags=allow-oom\n" + listing + writing)
	tidying    = newScript("#!lua flags=allow-oom\n" + listing + "return trim(KEYS[1], KEYS[2], redis.call('TIME'), ARGV[1])")
	counting   = newScript("#!lua\n" + listing + "return increment(1, 1, redis.call('TIME'))")
	uncounting = newScript("#!lua flags=allow-oom\nreturn redis.call('GET', KEYS[1]) and redis.call('BITFIELD', KEYS[1], 'INCRBY', 'i64', '0', '-1')[1] or 0")
)

type script struct{ text, hash string }

func newScript(text string) script { return script{text, goredis.NewScript(text).Hash()} }

// table is an [items.Table]. An item is a string, and the entries of a group are in one sorted set.
type table struct {
	primaries
	config Config
	clock  *clock.Clock
	lines  lines
	tags   [groups]string
	// settings has what each primary has said of itself, by its address.
	settings sync.Map
	// apart means that a script can have the keys of one group only.
	apart atomic.Bool
}

func newTable(on primaries, config Config, clock *clock.Clock) *table {
	t := &table{primaries: on, config: config, clock: clock}
	t.lines.confirm, t.lines.of = config.Confirm, make(map[*goredis.Client]*line)
	for group := range t.tags {
		t.tags[group] = fmt.Sprintf("{%s:%02x}", config.Prefix, group)
	}
	t.apart.Store(on.cluster != nil)
	return t
}

func (t *table) keyOf(key items.Key) string { return t.tags[key.Group] + key.Name }

// indexOf and the key of its expiries begin with a sign that no item's name has.
func (t *table) indexOf(group int) string { return t.tags[group] + ":index" }

// keysOf returns a group's index and set, and the keys of some of its items.
func (t *table) keysOf(group int, keys ...items.Key) []any {
	all := append(make([]any, 0, 8), t.indexOf(group), t.tags[group]+":expiring")
	for _, key := range keys {
		all = append(all, t.keyOf(key))
	}
	return all
}

// wordsOf returns the words of a command that follow its script.
func wordsOf(keys []any, arguments ...any) []any {
	return slices.Concat([]any{len(keys)}, keys, arguments)
}

// run runs a script on the primary of a group.
func (t *table) run(ctx context.Context, group int, s script, words []any, replicas int) (answered *call, err error) {
	resent := false
	send := func(primary *goredis.Client, command, named string) {
		word := &countedWord{text: named}
		answered, err = t.lines.send(ctx, primary, append([]any{command, word}, words...), replicas)
		if resent = resent || word.sent.Load() > 1; answered != nil {
			answered.resent = resent
		}
	}
	err = t.on(ctx, t.tags[group], func(primary *goredis.Client) error {
		if send(primary, "evalsha", s.hash); goredis.HasErrorPrefix(err, "NOSCRIPT") {
			send(primary, "eval", s.text)
		}
		return err
	})
	return answered, err
}

func revisionOf(revision int64) []byte {
	if revision == 0 {
		return []byte{}
	}
	return binary.BigEndian.AppendUint64(nil, uint64(revision))
}

func itemOf(key items.Key, value string) items.Item {
	if len(value) < revisionBytes {
		return items.Item{Key: key}
	}
	return items.Item{Key: key, Revision: int64(binary.BigEndian.Uint64([]byte(value[:revisionBytes]))), Value: []byte(value[revisionBytes:])}
}

func expiryOf(item items.Item) string {
	if item.Until.IsZero() {
		return ""
	}
	return strconv.FormatInt(max(item.Until.UnixMilli(), 1), 10)
}

func memberOf(entry items.Entry) string { return entry.List.Name + entry.Text }

func countOf(item items.Item) []any {
	return []any{append(revisionOf(1), item.Value...), expiryOf(item), memberOf(item.Entries[0])}
}

// argumentsOf is as write.lua takes them.
func (t *table) argumentsOf(write items.Write, replicas int) []any {
	changes, arguments := write.Changes, make([]any, 0, 16)
	keys := t.keysOf(changes[0].Group)
	for _, one := range changes {
		keys = append(keys, t.keyOf(one.Key))
	}
	for _, one := range changes {
		seen := []byte("*")
		if one.IsConditional() {
			seen = revisionOf(one.Seen)
		}
		arguments = append(arguments, seen, append(revisionOf(one.Revision), one.Value...), expiryOf(one.Item))
	}
	for _, one := range changes {
		for _, entry := range one.Was {
			if !slices.Contains(one.Entries, entry) {
				arguments = append(arguments, memberOf(entry), "-")
			}
		}
		for _, entry := range one.Entries {
			arguments = append(arguments, memberOf(entry), expiryOf(one.Item))
		}
	}
	if write.Along != nil {
		keys = append(keys, t.keyOf(write.Along.Wanted))
	}
	if write.Along != nil && write.Along.Count != nil && !t.apart.Load() {
		counted := *write.Along.Count
		keys, arguments = append(keys, t.keysOf(counted.Group, counted.Key)...), append(arguments, countOf(counted)...)
	}
	return wordsOf(keys, append(arguments, replicas, len(changes))...)
}

// Write is as in [items.Table].
func (t *table) Write(ctx context.Context, write items.Write) error {
	s, replicas, first := ending, t.config.Keeps.replicas, write.Changes[0]
	if write.Opens && !write.Midway {
		s = opening
	}
	if write.Hasty {
		replicas = 0
	}
	asked := time.Now()
	words := t.argumentsOf(write, replicas)
	answered, err := t.run(ctx, first.Group, s, words, replicas)
	if goredis.HasErrorPrefix(err, "CROSSSLOT") { // a service may have shards behind one address
		t.apart.Store(true)
		words = t.argumentsOf(write, replicas)
		answered, err = t.run(ctx, first.Group, s, words, replicas)
	}
	if goredis.IsOOMError(err) && first.Seen == 0 { // a duplicate is still answered
		if found, _ := t.Get(ctx, first.Key); len(found) > 0 && found[0].Revision != 0 {
			answered, err = t.run(ctx, first.Group, ending, words, replicas)
		}
	}
	var said []string
	if err == nil {
		said, err = answered.reply.StringSlice()
	}
	if err != nil || len(said) < 2 {
		if goredis.IsOOMError(err) { // a script is refused for that before it runs
			return unavailable(fmt.Errorf("%w: %w", outages.ErrFull, err))
		}
		return fmt.Errorf("%w: %w", store.ErrUnknownOutcome, unavailable(cmp.Or(err, errStrangeReply)))
	}
	seconds, _ := strconv.ParseInt(said[0], 10, 64) // they are from TIME
	micros, _ := strconv.ParseInt(said[1], 10, 64)
	t.clock.Set(time.Unix(seconds, micros*1000), asked)
	switch {
	case answered.confirmed < int64(replicas) && (len(said) < 5 || write.Along != nil):
		return unconfirmedError{answered.confirmed, t.config, len(said) < 5}
	case len(said) == 5:
		number, _ := strconv.Atoi(said[2]) // it is from the script
		changed := &items.ChangedError{Current: []items.Item{itemOf(write.Changes[number-1].Key, said[3])}, Resent: answered.resent}
		if write.Along != nil {
			changed.Current = append(changed.Current, itemOf(write.Along.Wanted, said[4]))
		}
		return changed
	case len(said) == 3:
		write.Along.Counted, _ = strconv.ParseInt(said[2], 10, 64) // it is from the script
	case write.Undoes != nil && write.Undoes.Count != nil && !t.apart.Load():
		t.uncount(ctx, write.Undoes.Count.Key)
	}
	return nil
}

// uncount takes an increment back, so that a client is not refused for keys that it has not used.
func (t *table) uncount(ctx context.Context, key items.Key) {
	_, _ = t.run(ctx, key.Group, uncounting, wordsOf([]any{t.keyOf(key)}), 0) // else the count ends with its minute
}

// unconfirmedError says that a failover may lose what a write has made, or has found.
type unconfirmedError struct {
	confirmed int64
	config    Config
	made      bool
}

func (e unconfirmedError) Error() string {
	return fmt.Sprintf("%v: %d of %d replicas have confirmed a write within %v", store.ErrUnavailable, e.confirmed, e.config.Keeps.replicas, e.config.Confirm)
}

func (e unconfirmedError) Is(target error) bool {
	return target == store.ErrUnavailable || e.made && target == store.ErrUnknownOutcome
}

var errStrangeReply = errors.New("the server's reply is not that of the store's script")

// Increment is as in [items.Table], for an item that expires and has one entry.
func (t *table) Increment(ctx context.Context, item items.Item) (int64, error) {
	answered, err := t.run(ctx, item.Group, counting, wordsOf(t.keysOf(item.Group, item.Key), countOf(item)...), 0)
	if err != nil {
		return 0, unavailable(err)
	}
	count, err := answered.reply.Int64()
	if answered.resent && count > 1 { // it may have counted twice
		t.uncount(ctx, item.Key)
		count--
	}
	return count, err
}

// Get is as in [items.Table].
func (t *table) Get(ctx context.Context, keys ...items.Key) ([]items.Item, error) {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = t.keyOf(key)
	}
	replies := make([]*goredis.StringCmd, len(keys))
	if err := t.onEach(ctx, names, func(pipe goredis.Pipeliner, i int) { replies[i] = pipe.Get(ctx, names[i]) }); err != nil {
		return nil, unavailable(err)
	}
	found := make([]items.Item, len(keys))
	for i, reply := range replies {
		found[i] = itemOf(keys[i], reply.Val())
	}
	return found, nil
}

// List is as in [items.Table].
func (t *table) List(ctx context.Context, list items.List, span items.Span) ([][]string, error) {
	indexes := make([]string, groups)
	if list.Small {
		indexes = indexes[:1]
	}
	for group := range indexes {
		indexes[group] = t.indexOf(group)
	}
	replies := make([]*goredis.StringSliceCmd, len(indexes))
	err := t.onEach(ctx, indexes, func(pipe goredis.Pipeliner, i int) {
		replies[i] = pipe.ZRangeArgs(ctx, goredis.ZRangeArgs{
			Key: indexes[i], ByLex: true, Start: "[" + list.Name + span.From, Stop: "[" + list.Name + span.To, Count: int64(span.Limit),
		})
	})
	if err != nil {
		return nil, unavailable(err)
	}
	all := make([][]string, len(indexes))
	for group, reply := range replies {
		for _, member := range reply.Val() {
			all[group] = append(all[group], member[len(list.Name):])
		}
	}
	return all, nil
}

// ReadClock is as in [items.Table]. On a cluster, any primary answers.
func (t *table) ReadClock(ctx context.Context) (err error) {
	for group := 0; group < t.triesForAny(); group++ {
		err = t.on(ctx, t.tags[group], func(primary *goredis.Client) error {
			asked := time.Now()
			now, err := primary.Time(ctx).Result()
			if err == nil {
				t.clock.Set(now, asked)
			}
			return err
		})
		if err == nil {
			break
		}
	}
	return unavailable(err)
}

// trim removes about so many entries that have expired.
func (t *table) trim(ctx context.Context, most int) (done store.Swept, err error) {
	each := min(most/groups+1, 1000) // Lua's unpack takes no more than 8,000
	done.Done = true
	for group := range groups {
		answered, err := t.run(ctx, group, tidying, wordsOf(t.keysOf(group), each), 0)
		if err != nil {
			return store.Swept{Removed: done.Removed}, unavailable(err)
		}
		removed, _ := answered.reply.Int64() // it is a count
		done.Removed, done.Done = done.Removed+removed, done.Done && removed < int64(each)
	}
	return done, nil
}

// unavailable marks an error of the client. What a server says of the store's own commands is never a message's fault.
func unavailable(err error) error {
	switch {
	case err == nil:
		return nil
	case goredis.IsPermissionError(err), goredis.IsAuthError(err):
		return fmt.Errorf("%w: %w: %w", store.ErrUnavailable, store.ErrNoRights, err)
	}
	return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
}
