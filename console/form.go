package console

import (
	"cmp"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// refusal is an error that is shown to the operator. It never echoes the request.
type refusal struct {
	status int
	text   string
}

func (r refusal) Error() string { return r.text }

var (
	errNoRight    = refusal{http.StatusForbidden, "You don't have the right to do this."}
	errChanged    = refusal{http.StatusConflict, "What you saw has changed since, by a consumer or another operator. Look again, then decide."}
	errNoConsumer = refusal{http.StatusNotFound, "This database knows no consumer of that name."}
	errNoRelay    = refusal{http.StatusConflict, "No relay is alive, so nothing would be sent. Start one, then try again."}
)

func malformed(field string) error {
	return refusal{http.StatusBadRequest, "The request's “" + field + "” is not valid."}
}

// form parses the fields of a request. err describes the first invalid one.
type form struct {
	url.Values
	err error
}

func (f *form) check(name string, valid bool) {
	if !valid {
		f.err = cmp.Or(f.err, malformed(name))
	}
}

func (f *form) id(name string) dedup.ClaimID {
	id, err := dedup.ParseClaimID(f.Get(name))
	f.check(name, err == nil && !id.IsZero())
	return id
}

// number is not negative, and zero if it is missing.
func (f *form) number(name string) int64 {
	number, err := strconv.ParseInt(cmp.Or(f.Get(name), "0"), 10, 64)
	f.check(name, err == nil && number >= 0)
	return number
}

// instant is zero if it is missing.
func (f *form) instant(name string) time.Time {
	at, err := time.Parse(time.RFC3339Nano, f.Get(name))
	f.check(name, err == nil || f.Get(name) == "")
	return at
}

// several parses a list of 1 to pageSize values.
func (f *form) several(name string) []string {
	all := strings.Fields(f.Get(name))
	f.check(name, len(all) > 0 && len(all) <= pageSize)
	return all
}

func (f *form) why() string {
	why := strings.TrimSpace(f.Get("why"))
	if !fitsTrail(why) {
		f.err = cmp.Or[error](f.err, refusal{http.StatusBadRequest, "A change needs a reason of 1 to 255 bytes, which the trail keeps."})
	}
	return why
}

// exact formats a time for forms and flags.
func exact(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }

// link returns a page's relative URL. pairs are query names and values; empty values are omitted.
func link(page string, pairs ...string) string {
	query := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	return strings.TrimSuffix(page+"?"+query.Encode(), "?")
}

// flags is like link, but returns command arguments.
func flags(words string, pairs ...string) []string {
	arguments := strings.Fields(words)
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			arguments = append(arguments, "--"+pairs[i], pairs[i+1])
		}
	}
	return arguments
}

// cut returns a page of rows, and the link to the next one if there is one. Past the end it begins again: an empty
// page would say that all is well.
func cut[T any](all []T, skip int64, page string, pairs ...string) (rows []T, next string) {
	if skip >= int64(len(all)) {
		skip = 0
	}
	if rows = all[skip:]; len(rows) <= pageSize {
		return rows, ""
	}
	return rows[:pageSize], link(page, append(pairs, "skip", strconv.FormatInt(skip+pageSize, 10))...)
}
