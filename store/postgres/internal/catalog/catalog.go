// Package catalog finds out whether a handler's statement may leave a setting, a temporary row or a deferred trigger
// for the next handler of a batch, through the tables, views and functions that it names. It also finds out whether the
// statement may catch the error of a wait for a lock.
//
// Start with [Catalog.Judge]. [Cache.At] reads the database's catalog again when it has changed.
package catalog

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// ReadEdition goes with the claims of each batch. Its first column changes when a function is created or replaced, or
// a trigger, view or policy is created. The second says whether the connection has a temporary table.
// What came with the server has an OID below 16384; see https://www.postgresql.org/docs/current/system-catalog-initial-data.html
const ReadEdition = `
SELECT concat_ws(' ',
         (SELECT sum(xmin::text::bigint) FROM pg_proc WHERE oid >= 16384),
         (SELECT max(oid) FROM pg_trigger), (SELECT max(oid) FROM pg_rewrite), (SELECT max(oid) FROM pg_policy)),
       pg_my_temp_schema() <> 0 AND EXISTS (
         SELECT FROM pg_depend
         WHERE refclassid = 'pg_namespace'::regclass AND refobjid = pg_my_temp_schema() AND classid = 'pg_class'::regclass
       )`

// readFunctions lists the functions that were added to the database, except those in C, which can't be read.
const readFunctions = `
SELECT nspname::text, proname::text, lanname IN ('sql', 'plpgsql'), prosrc
FROM pg_proc
JOIN pg_namespace ON pg_namespace.oid = pronamespace
JOIN pg_language ON pg_language.oid = prolang
WHERE pg_proc.oid >= 16384 AND lanname NOT IN ('c', 'internal')`

// readLinks lists what the use of a table, view or function sets off: another of them, or a fact. Operators, casts and
// domains are used without being named, and have no name here.
//
// Invariant: it deparses nothing, since that would lock tables. A stored expression names set_config by its OID, 2078.
const readLinks = `
WITH part (classid, objid, owner, tree) AS (
  SELECT 'pg_rewrite'::regclass, oid, ev_class, ev_action::text FROM pg_rewrite WHERE oid >= 16384
  UNION ALL SELECT 'pg_policy'::regclass, oid, polrelid, concat(polqual::text, polwithcheck::text) FROM pg_policy
  UNION ALL SELECT 'pg_attrdef'::regclass, oid, adrelid, adbin::text FROM pg_attrdef
  UNION ALL SELECT 'pg_constraint'::regclass, oid, conrelid, conbin::text FROM pg_constraint WHERE contype = 'c' AND oid >= 16384
  UNION ALL SELECT 'pg_trigger'::regclass, oid, tgrelid, tgqual::text FROM pg_trigger WHERE tgfoid >= 16384
), link (class, id, usedclass, usedid, fact) AS (
  SELECT 'pg_class'::regclass::oid, owner, refclassid, refobjid, ''
  FROM part
  JOIN pg_depend ON pg_depend.classid = part.classid AND pg_depend.objid = part.objid
  WHERE refclassid = 'pg_proc'::regclass OR refclassid = 'pg_class'::regclass AND refobjid <> owner
  UNION ALL
  SELECT classid, objid, refclassid, refobjid, ''
  FROM pg_depend
  WHERE classid IN ('pg_proc'::regclass, 'pg_operator'::regclass, 'pg_cast'::regclass) AND refclassid IN ('pg_proc'::regclass, 'pg_class'::regclass)
  UNION ALL
  SELECT 'pg_class'::regclass, inhparent, 'pg_class'::regclass, inhrelid, ''
  FROM pg_inherits
  JOIN pg_class ON oid = inhrelid
  WHERE relhastriggers OR relhassubclass
  UNION ALL
  SELECT 'pg_class'::regclass, confrelid, 'pg_class'::regclass, conrelid, ''
  FROM pg_constraint
  WHERE contype = 'f' AND (confdeltype IN ('c', 'n', 'd') OR confupdtype IN ('c', 'n', 'd'))
  UNION ALL
  SELECT 'pg_class'::regclass, tgrelid, 0, 0, $1::text FROM pg_trigger WHERE tginitdeferred
  UNION ALL
  SELECT 'pg_class'::regclass, owner, 0, 0, $2::text FROM part WHERE strpos(tree, ':funcid 2078 ') > 0
  UNION ALL
  SELECT 'pg_proc'::regclass, oid, 0, 0, $2::text
  FROM pg_proc
  WHERE oid >= 16384 AND CASE WHEN prosrc = '' THEN strpos(to_jsonb(pg_proc) ->> 'prosqlbody', ':funcid 2078 ') > 0 END
), named (class, id, schema, name) AS (
  SELECT 'pg_class'::regclass::oid, pg_class.oid, nspname::text, relname::text
  FROM pg_class
  JOIN pg_namespace ON pg_namespace.oid = relnamespace
  WHERE pg_class.oid >= 16384 AND relkind IN ('r', 'p', 'v', 'f')
  UNION ALL
  SELECT 'pg_proc'::regclass, pg_proc.oid, nspname::text, proname::text
  FROM pg_proc
  JOIN pg_namespace ON pg_namespace.oid = pronamespace
  WHERE pg_proc.oid >= 16384
)
SELECT coalesce(thing.schema, ''), coalesce(thing.name, ''), coalesce(used.schema || '.' || used.name, ''), fact
FROM link
LEFT JOIN named AS thing ON thing.class = link.class AND thing.id = link.id
LEFT JOIN named AS used ON used.class = usedclass AND used.id = usedid
WHERE used.id IS NOT NULL OR fact <> ''`

const (
	// catalogAge is how long a change may go unnoticed that ReadEdition does not show, such as a new default.
	catalogAge = 10 * time.Second
	// mostJudged bounds the statements whose verdict is kept.
	mostJudged = 1024
)

// Catalog knows the tables, views and functions whose use may leave something in a transaction.
type Catalog struct {
	edition string
	until   time.Time
	// leaves has the reason for each such name, with and without its schema. The empty name is in every statement.
	leaves marks
	// catches has the names whose use may run a function that catches the error of a wait for a lock.
	catches marks

	mu     sync.RWMutex
	judged map[string]Verdict
}

// Verdict is what a statement may do.
type Verdict struct {
	// Leaves says what it may leave in the transaction, or is "".
	Leaves string
	// Catches means that it may go on after a wait for a lock has failed, so that the client gets no error.
	Catches bool
}

// Cache keeps the catalog that was read last. The zero value has none.
type Cache struct{ last atomic.Pointer[Catalog] }

// At returns the catalog of an edition, and reads it if necessary.
func (c *Cache) At(ctx context.Context, edition string, on db.Session) (*Catalog, error) {
	if known := c.last.Load(); known != nil && known.edition == edition && time.Now().Before(known.until) {
		return known, nil
	}
	began := time.Now()
	known := &Catalog{edition: edition, leaves: make(marks), catches: make(marks)}
	if err := known.read(ctx, on); err != nil {
		return nil, err
	}
	known.until = time.Now().Add(max(catalogAge, 100*time.Since(began))) // a huge catalog gets a hundredth of the time
	c.last.Store(known)
	return known, nil
}

// object is a table, a view or a function.
type object struct{ schema, name string }

func (o object) String() string { return o.schema + "." + o.name }

// marks has a reason for some names.
type marks map[string]string

// add marks an object, and returns the names that were not marked before.
func (m marks) add(one object, why string) (fresh []string) {
	for _, name := range []string{one.String(), one.name} {
		if m[name] == "" {
			m[name], fresh = why, append(fresh, name)
		}
	}
	return fresh
}

// spread marks all that uses what is marked.
func (m marks) spread(users map[string][]object) {
	for fresh := slices.Sorted(maps.Keys(m)); len(fresh) > 0; fresh = fresh[1:] {
		for _, user := range users[fresh[0]] {
			fresh = append(fresh, m.add(user, m[fresh[0]])...)
		}
	}
}

// of returns the reason of the first name that is marked, or "".
func (m marks) of(names []string) string {
	why := m[""]
	for _, name := range names {
		why = cmp.Or(why, m[name])
	}
	return why
}

// read finds what leaves or catches something by itself, and then all that uses it.
func (c *Catalog) read(ctx context.Context, on db.Session) error {
	users := make(map[string][]object)
	err := on.Rows(ctx, readFunctions, nil, func(scan func(...any) error) error {
		var function object
		var readable bool
		var body string
		if err := scan(&function.schema, &function.name, &readable, &body); err != nil {
			return err
		}
		does, names := sqltext.ReadFunction(body)
		if !readable {
			does = "is in a language that oncebox can't read"
		}
		if does != "" {
			c.leaves.add(function, "function "+function.String()+", which "+does)
		}
		if !readable || sqltext.CatchesLocks(body) {
			c.catches.add(function, function.String())
		}
		for _, name := range names {
			users[name] = append(users[name], function)
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = on.Rows(ctx, readLinks, []any{sqltext.DefersTrigger, sqltext.ChangesSetting}, func(scan func(...any) error) error {
		var one object
		var used, fact string
		err := scan(&one.schema, &one.name, &used, &fact)
		if fact != "" {
			c.leaves.add(one, one.String()+", which "+fact)
		} else {
			users[used] = append(users[used], one)
		}
		return err
	})
	c.leaves.spread(users)
	c.catches.spread(users)
	return err
}

// Judge returns what a handler's statement may do.
func (c *Catalog) Judge(sql string) Verdict {
	c.mu.RLock()
	said, known := c.judged[sql]
	c.mu.RUnlock()
	if known {
		return said
	}
	does, names := sqltext.ReadStatements(sql)
	reached := c.leaves.of(names)
	switch {
	case does != "":
		said.Leaves = "the handler " + does
	case reached != "":
		said.Leaves = "the handler may use " + reached
	}
	switch {
	case names == nil: // it is not read to its end
		said.Catches = !sqltext.OnlySets(sql)
	case len(c.catches) > 0: // nor is a function that leaves something, so that may call any other
		said.Catches = reached != "" || c.catches.of(names) != ""
	}
	if len(sql) <= sqltext.LongestGist {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.judged == nil || len(c.judged) >= mostJudged {
			c.judged = make(map[string]Verdict)
		}
		c.judged[sql] = said
	}
	return said
}
