package files

import (
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// keywords can't be names without quotes: those that pg_get_keywords() calls reserved, in whatever way.
const keywords = " all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate" +
	" collation column concurrently constraint create cross current_catalog current_date current_role" +
	" current_schema current_time current_timestamp current_user default deferrable desc distinct do else end" +
	" except false fetch for foreign freeze from full grant group having ilike in initially inner intersect into is" +
	" isnull join lateral leading left like limit localtime localtimestamp natural not notnull null offset on only" +
	" or order outer overlaps placing primary references returning right select session_user similar some symmetric" +
	" system_user" +
	" table tablesample then to trailing true union unique user using variadic verbose when where window with "

var simple = regexp.MustCompile("^[a-z_][a-z0-9_]*$")

// Identifier quotes name for the system's database, where needed.
func Identifier(plan design.Plan, name string) string {
	name = strings.ReplaceAll(strings.ToValidUTF8(name, ""), "\x00", "")
	if dialect(plan) == "mysql" {
		return "`" + strings.ReplaceAll(name, "`", "``") + "`"
	}
	if simple.MatchString(name) && !strings.Contains(keywords, " "+name+" ") {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}
