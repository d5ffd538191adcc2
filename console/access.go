package console

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/oncebox/oncebox/store"
)

// maxFormBytes is several times the largest form of a page.
const maxFormBytes = 32 << 10

// policy allows the console's own two files, and its empty icon.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'; require-trusted-types-for 'script'"

func protect(header http.Header) {
	header.Set("Content-Security-Policy", policy)
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Cross-Origin-Resource-Policy", "same-origin")
	// With no-referrer forms have "Origin: null", and on plain HTTP nothing else tells where they come from.
	header.Set("Referrer-Policy", "same-origin")
}

func (c *Console) serves(host string) bool {
	return len(c.config.Hosts) == 0 || slices.Contains(c.config.Hosts, strings.ToLower((&url.URL{Host: host}).Hostname()))
}

// admit identifies the operator, and refuses requests that are not allowed.
func (v *visit) admit() error {
	if v.config.Who != nil {
		if who := v.config.Who(v.r); fitsTrail(who) {
			v.who = who
		}
	}
	if v.who != "" && v.config.May != nil {
		v.rights = slices.DeleteFunc(Actions(), func(action Action) bool { return !v.config.May(v.who, action) })
	}
	switch method := v.route.method; {
	case method == "":
		return refusal{http.StatusNotFound, "There is no such page. The address of the first page ends in a slash."}
	case v.r.Method != method && (v.r.Method != http.MethodHead || method != http.MethodGet):
		v.w.Header().Set("Allow", method)
		return refusal{http.StatusMethodNotAllowed, "This address takes only " + method + "."}
	case v.origins.Check(v.r) != nil:
		return refusal{http.StatusForbidden, "The form came from another origin. If that is your proxy, let it pass Host on, or add it to Config.Origins."}
	case len(v.route.needs) > 0 && !slices.ContainsFunc(v.route.needs, v.may):
		return errNoRight
	}
	if err := v.need(v.route.section); err != nil {
		return err
	}
	return v.readForm()
}

func (v *visit) may(action Action) bool { return slices.Contains(v.rights, action) }

func fitsTrail(text string) bool { return store.Order{Who: text, Why: text}.Validate() == nil }

// readForm parses the body of a POST, or the query of any other request.
func (v *visit) readForm() error {
	v.r.Body = http.MaxBytesReader(v.w, v.r.Body, maxFormBytes)
	err := v.r.ParseForm()
	if _, large := errors.AsType[*http.MaxBytesError](err); large || len(v.r.URL.RawQuery) > maxFormBytes {
		return refusal{http.StatusRequestEntityTooLarge, "The request has more than 32 KiB."}
	}
	if err != nil {
		return malformed("form")
	}
	if v.form.Values = v.r.Form; v.r.Method == http.MethodPost {
		v.form.Values = v.r.PostForm
	}
	for _, values := range v.form.Values {
		if text := strings.Join(values, " "); !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
			return malformed("text")
		}
	}
	return nil
}
