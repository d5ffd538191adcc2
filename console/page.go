package console

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"errors"
	"html/template"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/internal/text/visible"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/internal/triage/search"
	"github.com/oncebox/oncebox/store"
)

//go:embed pages static
var files embed.FS

const (
	// pageSize is how many rows a page has.
	pageSize = 50
	// maxAsked is the most that a store takes or returns in one call.
	maxAsked = 1000
)

// The seconds between two refreshes of a page, and of one that reads thousands of rows.
const refreshEvery, refreshSlowly = 5, 20

// visit is one request.
type visit struct {
	*Console
	w      http.ResponseWriter
	r      *http.Request
	name   string // of the route
	route  route
	form   form
	who    string
	rights []Action
	// going are the runs that were under way when it came.
	going []*run
}

// page is what a template gets.
type page struct {
	// Title summarises the state at a glance.
	Title string
	// Here is the page's URL, and Pulse the URL that its script polls for changes.
	Here, Pulse string
	// Every is how many seconds lie between two refreshes of the page, or 0 for none.
	Every int
	// At is when the store was asked. Commands show the same in a terminal.
	At       time.Time
	Commands []string
	Body     any
	// lookAge is how old the counts in its header may be, if nothing else depends on them.
	lookAge time.Duration

	Name, Who, Section string
	Rights             []Action
	Look               look
	Tabs               []tab
}

func (c *Console) parse() (*template.Template, error) {
	return template.New("").Funcs(template.FuncMap{
		"waiting": waiting, "age": triage.Age, "pattern": triage.Pattern, "masked": mask.Addresses, "words": repair.WordsFor, "cause": triage.CauseOf, "class": triage.ClassText, "step": triage.StepOf, "instance": triage.InstanceOf, "link": link,
		"id": idOf, "short": short, "when": when, "number": number, "capped": capped, "plural": plural,
		"split": strings.Split, "isFlag": regexp.MustCompile(`^--[a-z-]{1,20}$`).MatchString,
		"sign": signOf, "path": func(sign string) string { return signs[sign] }, "place": triage.PlaceOf, "howToFind": howToFind,
		"join": strings.Join, "nextTry": triage.NextTry, "linkTo": linkTo, "signOfMatch": signOfMatch, "mayStillCome": func() string { return search.MayStillCome },
		"retryAllDead": func() string { return c.order(repair.ChangeParked{Verb: repair.RetryParked, AllDead: true}) },
		"releases":     func() bool { return triage.Releases(c.roles) },
	}).ParseFS(files, "pages/*.html")
}

// show answers with a page.
func (v *visit) show(ctx context.Context, name string, p page) (err error) {
	var age time.Duration
	if p.Look, age, err = v.recentLook(ctx, p.lookAge); err != nil {
		return err
	}
	p.At, p.Pulse = cmp.Or(p.At, p.Look.Now.Add(age)), cmp.Or(p.Pulse, link("pulse", "seen", p.Look.mark))
	switch {
	case v.route.method != http.MethodGet, name == "run": // the one can't be asked for again, and the other has its progress
	case slices.Contains([]string{"letters", "cause", "trail"}, name):
		p.Every = refreshSlowly
	default:
		p.Every = refreshEvery
	}
	return v.render(http.StatusOK, name, p)
}

func (v *visit) render(status int, name string, p page) error {
	p.Name, p.Who, p.Rights, p.Section = v.config.Name, v.who, v.rights, v.route.section
	p.Here, p.Tabs = cmp.Or(p.Here, v.here()), v.tabs(p.Look)
	var whole bytes.Buffer
	for _, part := range []string{"top", name, "bottom"} {
		if err := v.templates.ExecuteTemplate(&whole, part, p); err != nil {
			return err
		}
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	_, _ = io.WriteString(v.w, visible.Text(whole.String())) // fails when the browser has left
	return nil
}

// ownPage matches relative addresses that can't lead out of the console.
var ownPage = regexp.MustCompile(`^[a-z]+(\?[\w%&=+.~-]*)?$`)

// here is the address of the page that was asked for, or that a form was sent from.
func (v *visit) here() string {
	address := v.form.Get("from")
	if v.route.method == http.MethodGet {
		address = strings.TrimSuffix(v.name+"?"+v.form.Encode(), "?")
	}
	if !ownPage.MatchString(address) {
		return cmp.Or(v.route.section, "./")
	}
	return address
}

// redirect keeps the address relative. [http.Redirect] would resolve it against a path that a proxy may have cut.
func (v *visit) redirect(to string) error {
	v.w.Header().Set("Location", to)
	v.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// tell responds to the script with texts, keyed by element ID.
func (v *visit) tell(texts map[string]string) error {
	v.w.Header().Set("Content-Type", "application/json")
	shown := make(map[string]string, len(texts))
	for id, text := range texts {
		shown[id] = visible.Text(text)
	}
	_ = json.NewEncoder(v.w).Encode(shown) // fails when the browser has left
	return nil
}

func (v *visit) static(context.Context) error {
	content, err := files.ReadFile("static/" + v.name)
	if err != nil {
		return err
	}
	v.w.Header().Set("Cache-Control", "private, no-cache")
	v.w.Header().Set("ETag", `"`+digest(string(content))+`"`)
	http.ServeContent(v.w, v.r, v.name, time.Time{}, bytes.NewReader(content))
	return nil
}

// fail renders an error page without querying the store.
func (v *visit) fail(ctx context.Context, err error) {
	p, changing := page{Title: "This can't be shown"}, len(v.route.needs) > 0
	if changing {
		p.Title = "Nothing was changed"
	}
	said, refused := errors.AsType[refusal](err)
	switch gone := errors.Is(err, store.ErrNoLetter) || errors.Is(err, store.ErrNoSaga) || errors.Is(err, store.ErrNoClaim); {
	case refused:
	case gone && changing:
		said = errChanged
	case gone:
		said = refusal{http.StatusNotFound, "It is not there: an operator has handled it, or its retention is over."}
	default:
		p.Title = "The database has failed, or is too slow"
		said = refusal{http.StatusServiceUnavailable, "The console waits for " + v.config.Timeout.String() + " at most. Its log has the error."}
		if changing {
			said.text += " The trail shows whether your change was recorded."
		}
		if v.r.Context().Err() == nil && v.name != "pulse" && v.name != "progress" { // each open tab repeats those
			v.config.Logger.ErrorContext(ctx, "console can't answer", "page", v.name, "error", err)
		}
	}
	if said == errChanged {
		// After a double click it is the first click that has changed it.
		if own := v.runs.those(func(one *run) bool { return one.press == v.press() }); len(own) > 0 {
			_ = v.redirect(link("run", "id", own[len(own)-1].ID))
			return
		}
		v.forget()
	}
	if !changing && said.status != http.StatusServiceUnavailable {
		p.Here = cmp.Or(v.route.section, "./")
	}
	if p.Body = said.text; v.render(said.status, "refusal", p) != nil {
		http.Error(v.w, said.text, said.status)
	}
}
