package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

var (
	_ store.Checking = (*Store)(nil)
	_ store.Checking = (*SQLStore)(nil)
)

// rightsLacked returns the privileges in $2 that each role lacks, in the same form: "INSERT inbox,USAGE
// ", where an empty name means the schema. A missing object gets a question mark. If $3 is true it
// checks the session's role, and otherwise all roles that can log in and use the schema.
const rightsLacked = `
SELECT role.rolname::text, coalesce(string_agg(needed.one || CASE WHEN coalesce(part.oid, called.oid, home.oid) IS NULL THEN '?' ELSE '' END, ','), '')
FROM pg_roles AS role
CROSS JOIN (SELECT one, split_part(one, ' ', 1) AS privilege, split_part(one, ' ', 2) AS name FROM unnest(string_to_array($2, ',')) AS one) AS needed
LEFT JOIN pg_namespace AS home ON home.nspname = $1 AND needed.name = ''
LEFT JOIN pg_class AS part ON part.relname = needed.name AND part.relnamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1)
LEFT JOIN pg_proc AS called ON called.proname || '()' = needed.name AND called.pronamespace = (SELECT oid FROM pg_namespace WHERE nspname = $1)
WHERE CASE WHEN $3 THEN role.rolname = current_user ELSE
    role.rolcanlogin AND has_schema_privilege(role.oid, (SELECT oid FROM pg_namespace WHERE nspname = $1), 'USAGE')
  END
  AND CASE
    WHEN needed.name = '' THEN has_schema_privilege(role.oid, home.oid, 'USAGE')
    WHEN needed.privilege = 'EXECUTE' THEN has_function_privilege(role.oid, called.oid, 'EXECUTE')
    WHEN needed.privilege = 'USAGE' THEN has_sequence_privilege(role.oid, part.oid, 'USAGE, UPDATE') -- either is enough
    WHEN needed.privilege = 'TRUNCATE' AND needed.name <> 'outbox' AND EXISTS ( -- see emptying
      SELECT FROM pg_proc WHERE proname = 'empty_table' AND pronamespace = part.relnamespace AND has_function_privilege(role.oid, pg_proc.oid, 'EXECUTE')
    ) THEN has_table_privilege(role.oid, part.oid, 'TRUNCATE, DELETE')
    ELSE has_table_privilege(role.oid, part.oid, needed.privilege)
  END IS NOT TRUE
GROUP BY role.rolname
ORDER BY role.rolname`

// ownRights is $3 of rightsLacked.
const ownRights = true

// eachLacking calls see for each role that lacks any of the rights.
func (s *adminStore) eachLacking(ctx context.Context, rights []right, own bool, see func(role string, lacks lacking, gone string)) error {
	names := []string{"USAGE "}
	for _, one := range rights {
		for _, part := range parts(one.on) {
			names = append(names, one.privilege+" "+part)
		}
	}
	return s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, rightsLacked, []any{s.db.Schema, strings.Join(names, ","), own}, func(scan func(...any) error) error {
			var role, all string
			if err := scan(&role, &all); err != nil {
				return err
			}
			lacks, gone := make(lacking), ""
			for _, one := range strings.Split(all, ",") {
				privilege, part, _ := strings.Cut(one, " ")
				if name, is := strings.CutSuffix(part, "?"); !is {
					lacks[right{part, privilege}] = true
				} else if name != "schema_version" { // which is not there if the SQL was run by other means
					gone = name
				}
			}
			see(role, lacks, gone)
			return nil
		})
	})
}

// noRights is the error for a role that lacks some.
type noRights struct{ role, lacks, remedy string }

func (e *noRights) Error() string {
	return fmt.Sprintf("role %s lacks %s: `%s` prints the grants that it needs", e.role, e.lacks, e.remedy)
}

func (e *noRights) Unwrap() error { return store.ErrNoRights }

// Check verifies that the store's database role has the privileges for use; see [store.Checking].
func (s *adminStore) Check(ctx context.Context, use store.Use) (err error) {
	asked := s.eachLacking(ctx, rightsOf(use), ownRights, func(role string, lacks lacking, gone string) {
		if names := lacks.of(use); gone != "" {
			err = &db.NoTables{Schema: s.db.Schema, Cause: errors.New(gone + " is not there")}
		} else if names != "" {
			err = &noRights{role, names, s.grantsFor(role, use)}
		}
	})
	if asked == nil && err == nil {
		asked = s.db.Query(ctx, func(on db.Session) error { return db.RefuseForms(ctx, on) })
	}
	switch {
	case errors.Is(asked, db.ErrUnsafeDatabase):
		return asked
	case asked != nil:
		return db.Unavailable("check store", asked)
	}
	return err
}

// grantsFor is the command that prints what a role needs.
func (s *adminStore) grantsFor(role string, uses ...store.Use) string {
	names := make([]string, len(uses))
	for i, one := range uses {
		names[i] = string(one)
	}
	return db.Command(s.db.Schema, "migrate", "grants", "--role", role, "--for", strings.Join(names, ","))
}

// Ungranted returns the roles that lack privileges they need; see [store.Checking].
func (s *adminStore) Ungranted(ctx context.Context) (found []store.Ungranted, err error) {
	uses := []store.Use{store.UseService, store.UseRelay, store.UseSweeper, store.UseReader}
	err = s.eachLacking(ctx, rightsOf(uses...), !ownRights, func(role string, lacks lacking, _ string) {
		seems := lacks.uses()
		if names := lacks.of(seems...); names != "" {
			found = append(found, store.Ungranted{Role: role, Uses: seems, Lacks: names, Remedy: s.grantsFor(role, seems...)})
		}
	})
	return found, db.Unavailable("look for missing rights", err)
}
