package mask

import (
	"regexp"
	"strings"
	"unicode"
)

// fault is the text of an error of Postgres, in the parts that its driver has joined:
//
//	ERROR: message (SQLSTATE 23514)     pgx
//	pq: message at column 8 (23514)     lib/pq 1.12; the position is optional
//	pq: message                         lib/pq 1.10
type fault struct{ prefix, message, position, state, rest string }

const (
	pgxState = " (SQLSTATE "
	pqPrefix = "pq: "
)

var (
	pgxEnd = regexp.MustCompile(`^ \(SQLSTATE [0-9A-Z]{5}\)`)
	pqEnd  = regexp.MustCompile(`( at column \d+| at position \d+:\d+)?( \([0-9A-Z]{5}\))$`)
	// lettered are the SQLSTATEs of Postgres's own, which no number in brackets can be taken for.
	lettered = regexp.MustCompile(`^ \((\d\dP0\d|P000\d)\)$`)
	// refusedValue matches the messages that end with a quoted value, and so not with a number.
	refusedValue = regexp.MustCompile(`^(invalid input (syntax|value) for|date/time field value out of range:|malformed \w+ literal:) .*"$`)
)

// postgresFault reads the error with which text begins. first is its first part. If the server translates its
// messages, the error is found only at its SQLSTATE.
func postgresFault(first, text string) (f fault, is bool) {
	switch {
	case first == "pq" && strings.HasPrefix(text, pqPrefix):
		f.prefix, f.message = pqPrefix, text[len(pqPrefix):]
		if end := pqEnd.FindStringSubmatch(f.message); end != nil {
			f.message, f.position, f.state = strings.TrimSuffix(f.message, end[0]), end[1], end[2]
		}
		return f, true
	case (first == "ERROR" || first == "FATAL") && strings.HasPrefix(text[len(first):], ": "):
		f.prefix = first + ": "
	case first != " " || !strings.HasPrefix(text, pgxState):
		return f, false
	}
	f.message = text[len(f.prefix):]
	if at := strings.LastIndex(f.message, pgxState); at >= 0 { // an earlier one may be part of a value
		if f.state = pgxEnd.FindString(f.message[at:]); f.state != "" {
			f.message, f.rest = f.message[:at], f.message[at+len(f.state):]
		}
	}
	return f, true
}

// stateIsCertain reports whether the state can't be data. Under lib/pq 1.10, a number at the end belongs to the message.
func (f fault) stateIsCertain() bool {
	return f.prefix != pqPrefix || f.onlyNames() || refusedValue.MatchString(f.message) || lettered.MatchString(f.state)
}

// onlyNames reports whether the whole message is one of Postgres's own that holds no value.
func (f fault) onlyNames() bool {
	if strings.Contains(f.state, "P000") { // raised by a function, with any text
		return false
	}
	parts := strings.Split(f.message, `"`)
	for i := 1; i < len(parts); i += 2 {
		if !isIdentifier(parts[i]) {
			return false
		}
		parts[i] = ""
	}
	return namingMessages[strings.Join(parts, `"`)] || unquotedNames.MatchString(f.message)
}

// isIdentifier reports whether a name, which may be qualified, has the form of one. It keeps out most values that a
// program has pasted into a statement.
func isIdentifier(name string) bool {
	for i, r := range name {
		if !unicode.IsLetter(r) && r != '_' && (i == 0 || !unicode.IsDigit(r) && r != '.' && r != '$') {
			return false
		}
	}
	return name != ""
}

// namingMessages are messages of Postgres in English, without the names that they quote.
var namingMessages = setOf(
	`duplicate key value violates unique constraint ""`,
	`conflicting key value violates exclusion constraint ""`,
	`new row for relation "" violates check constraint ""`,
	`new row for relation "" violates partition constraint`,
	`new row violates check option for view ""`,
	`no partition of relation "" found for row`,
	`null value in column "" of relation "" violates not-null constraint`,
	`null value in column "" violates not-null constraint`,
	`insert or update on table "" violates foreign key constraint ""`,
	`update or delete on table "" violates foreign key constraint "" on table ""`,
	`update or delete on table "" violates RESTRICT setting of foreign key constraint "" on table ""`,
	`new row violates row-level security policy for table ""`,
	`new row violates row-level security policy "" for table ""`,
	`new row violates row-level security policy (USING expression) for table ""`,
	`new row violates row-level security policy "" (USING expression) for table ""`,
	`relation "" does not exist`,
	`relation "" already exists`,
	`type "" does not exist`,
	`column "" does not exist`,
	`column "" of relation "" does not exist`,
	`column "" specified more than once`,
	`column "" can only be updated to DEFAULT`,
	`column "" must appear in the GROUP BY clause or be used in an aggregate function`,
	`column reference "" is ambiguous`,
	`constraint "" for table "" does not exist`,
	`missing FROM-clause entry for table ""`,
	`record "" has no field ""`,
	`cannot insert a non-DEFAULT value into column ""`,
	`cannot insert into view ""`,
	`cannot update view ""`,
	`cannot delete from view ""`,
	`cannot update table "" because it does not have a replica identity and publishes updates`,
	`cannot delete from table "" because it does not have a replica identity and publishes deletes`,
	`could not obtain lock on relation ""`,
	`could not obtain lock on row in relation ""`,
	`invalid byte sequence for encoding "": 0x00`,
	`canceling statement due to lock timeout`,
	`canceling statement due to statement timeout`,
	`canceling statement due to user request`,
	`could not serialize access due to concurrent update`,
	`could not serialize access due to read/write dependencies among transactions`,
	`division by zero`,
	`numeric field overflow`,
	`smallint out of range`,
	`integer out of range`,
	`bigint out of range`,
	`more than one row returned by a subquery used as an expression`,
	`ON CONFLICT DO UPDATE command cannot affect row a second time`,
)

// unquotedNames matches the messages that also have a name or a type outside quotation marks.
var unquotedNames = regexp.MustCompile(strings.NewReplacer("NAME", `[A-Za-z_][\w.$]*`, "TYPE", `[a-z_][\w. ]*(\(\d+\))?(\[\])?`).Replace(`^(` +
	`value for domain NAME violates check constraint "NAME"|domain NAME does not allow null values|value too long for type TYPE|` +
	`permission denied for (table|view|sequence|function|schema) NAME|column NAME does not exist|` +
	`column "NAME" is of type TYPE but expression is of type TYPE)$`))
