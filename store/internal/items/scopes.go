package items

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// A new key is counted when it is taken, and a process refuses further ones when its count has reached the limit. So each
// process may take one more in that minute, beside those that are on their way.

// scopeDoc counts the new keys of a scope in one minute, by its revision.
type scopeDoc struct {
	stored
	Group    int
	ID       [16]byte
	Consumer rules.Name
	Scope    string
	Minute   time.Time
}

func (d *scopeDoc) key() Key         { return Key{Group: d.Group, Name: "s" + hexOf(d.ID)} }
func (d *scopeDoc) entries() []Entry { return []Entry{scopeCounts.entry(d, falling(d.Minute))} }
func (d *scopeDoc) until() time.Time { return d.Minute.Add(time.Hour) }

func (d *scopeDoc) fields(c *codec) {
	number(c, &d.Group)
	c.id(&d.ID)
	c.texts(&d.Consumer.Name, &d.Scope)
	c.flags(&d.Consumer.Shadow)
	c.times(&d.Minute)
}

func (s *Store) scopeOf(claim store.RecordClaim, now time.Time) *scopeDoc {
	scope, _ := claim.KeptKey()
	d := &scopeDoc{Consumer: rules.NameOf(claim.Consumer), Scope: scope, Minute: now.Truncate(time.Minute)}
	d.ID = digest(d.Consumer.Name, strconv.FormatBool(d.Consumer.Shadow), rising(d.Minute), d.Scope)
	d.Group = s.groupOf(d.ID)
	return d
}

// floods are the counts that have reached their limit in the current minute.
type floods struct {
	mu     sync.Mutex
	minute time.Time
	counts map[[16]byte]int64
}

func (s *Store) isFlooded(claim store.RecordClaim, now time.Time) bool {
	f := &s.floods
	f.mu.Lock()
	defer f.mu.Unlock()
	return claim.NewKeys > 0 && len(f.counts) > 0 && f.counts[s.scopeOf(claim, now).ID] >= int64(claim.NewKeys)
}

func (f *floods) add(d *scopeDoc, count int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.minute.Equal(d.Minute) {
		f.minute, f.counts = d.Minute, make(map[[16]byte]int64)
	}
	f.counts[d.ID] = count
}

func (s *Store) countNewKey(ctx context.Context, d *scopeDoc, taken *Along, limit int) {
	count := taken.Counted
	if count == 0 {
		count, _ = s.table.Increment(ctx, *taken.Count) // the record is taken, so a count that fails is left out
	}
	if count >= int64(limit) {
		s.floods.add(d, count)
	}
}

// BusiestScopes returns the scopes with the most new keys, of the latest [store.MaxCount] counts; see [store.Watched].
func (s *Store) BusiestScopes(ctx context.Context, limit int) (busy []store.BusyScope, err error) {
	if err := rules.CheckLimit("list scopes", limit); err != nil {
		return nil, err
	}
	err = s.do(ctx, "list scopes", func() error {
		docs, err := first[scopeDoc](ctx, s, scopeCounts, Span{To: falling(s.now().Add(-time.Hour))}, store.MaxCount, nil)
		seen := make(map[store.BusyScope]bool)
		for _, d := range docs {
			if one := (store.BusyScope{Consumer: d.Consumer.Name, Scope: d.Scope}); !seen[one] && !d.Consumer.Shadow {
				seen[one] = true
				one.Keys = int(d.revision)
				busy = append(busy, one)
			}
		}
		return err
	})
	slices.SortFunc(busy, func(a, b store.BusyScope) int {
		return cmp.Or(b.Keys-a.Keys, cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Scope, b.Scope))
	})
	return cut(busy, limit), err
}
