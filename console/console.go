package console

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// Console is the console's [http.Handler]. It is safe for concurrent use.
//
// Its links are relative, so a proxy may keep or strip its path. Changes are POST requests, which are refused from other
// origins. Its content security policy allows no inline code, no framing and no other host.
//
// It has these limits:
//
//   - Causes are those of the newest 10,000 letters, and are cached for up to 10 s. The plain list reaches all letters.
//   - Counts stop at 10,000. The counts above the plain list may be 10 minutes old.
//   - Graphs have the last hour of about 100 busy consumers, and are up to 15 s behind. Only services count, except on Lambda.
//   - A search reads the payloads of up to 200 letters without a key.
//   - It lists the oldest 1,000 unknown outcomes, and the unavailable topics of the oldest 50 parked messages.
//   - It forecasts what other consumers will do for the oldest 1,000 letters, within a tenth of [Config].Timeout. It knows
//     only the consumers that have reported the topic to this database.
//   - One action changes up to 10,000 letters, 50 sagas or 50 outbox messages. Up to 20 actions run at once.
//   - If the process ends during an action, the remaining letters stay. The trail shows what was done.
//   - Resolving a record also drops or redrives its letters, if the operator has that right. That takes another
//     transaction, so a crash can leave the letters.
type Console struct {
	store     Roles
	roles     *roles.Store
	config    Config
	origins   *http.CrossOriginProtection
	templates *template.Template
	looks     cache[look]
	groupings cache[grouping]
	results   cache[[]count]
	runs      runs
}

// How long query results are cached.
const (
	lookEvery  = 2 * time.Second
	groupEvery = 10 * time.Second
)

// New returns a console. It does not query the store. The error names every invalid field of config.
func New(st Store, config Config) (*Console, error) { return NewFor(st, config) }

// NewFor is [New] for a store that may lack roles of [Store]. Without [store.Sagas] there is no page Sagas. Without
// [store.Operator] there is no page Outbox, and a redrive is refused, since it is unknown whether a relay would publish
// it. A wrapper around a store hides these roles, so NewFor logs those that are missing.
// The page Deferred needs [store.DeferralReader], and a pause needs [store.Lifecycle].
func NewFor(st Roles, config Config) (*Console, error) {
	config, err := config.complete()
	if st == nil {
		err = errors.Join(err, errors.New("store is nil"))
	}
	c := &Console{
		store: st, roles: roles.Of(st), config: config, origins: http.NewCrossOriginProtection(),
		looks:     cache[look]{keep: lookEvery, timeout: config.Timeout},
		groupings: cache[grouping]{keep: groupEvery, timeout: config.Timeout},
		results:   cache[[]count]{keep: lookEvery, timeout: config.Timeout},
	}
	for _, origin := range config.Origins {
		if wrong := c.origins.AddTrustedOrigin(origin); wrong != nil {
			err = errors.Join(err, fmt.Errorf("Origins: %w", wrong))
		}
	}
	if err == nil {
		c.templates, err = c.parse()
	}
	if err != nil {
		return nil, fmt.Errorf("console: %w", err)
	}
	if off := c.off(); len(off) > 0 {
		config.Logger.Info("console leaves out pages, since the store lacks their roles", "roles", off)
	}
	return c, nil
}

// Close stops background changes, such as a large redrive, and refuses new ones. It waits up to [Config].Timeout for
// transactions in flight. The rest of a stopped change is not applied.
func (c *Console) Close() { c.runs.close() }

// route handles one final path segment. All routes share a directory, so that links need no base path.
type route struct {
	method string
	// section is the page in the navigation that it belongs to.
	section string
	// needs lists actions of which the operator must be allowed at least one. It is empty for read-only routes.
	needs []Action
	serve func(v *visit, ctx context.Context) error
}

var routes = map[string]route{
	"":          {http.MethodGet, "./", nil, (*visit).now},
	"letters":   {http.MethodGet, "letters", nil, (*visit).letters},
	"cause":     {http.MethodGet, "letters", nil, (*visit).cause},
	"list":      {http.MethodGet, "letters", nil, (*visit).list},
	"letter":    {http.MethodGet, "letters", nil, (*visit).letter},
	"unknown":   {http.MethodGet, "unknown", nil, (*visit).unknown},
	"story":     {http.MethodGet, "", nil, (*visit).story},
	"sagas":     {http.MethodGet, "sagas", nil, (*visit).sagas},
	"saga":      {http.MethodGet, "sagas", nil, (*visit).saga},
	"outbox":    {http.MethodGet, "outbox", nil, (*visit).outbox},
	"consumers": {http.MethodGet, "consumers", nil, (*visit).consumers},
	"deferred":  {http.MethodGet, "deferred", nil, (*visit).deferred},
	"jobs":      {http.MethodGet, "jobs", nil, (*visit).jobs},
	"trail":     {http.MethodGet, "trail", nil, (*visit).trail},
	"run":       {http.MethodGet, "", nil, (*visit).run},
	"progress":  {http.MethodGet, "", nil, (*visit).progress},
	"pulse":     {http.MethodGet, "", nil, (*visit).pulse},
	"find":      {http.MethodPost, "", nil, (*visit).find}, // POST keeps keys out of URLs

	"console.css": {http.MethodGet, "", nil, (*visit).static},
	"console.js":  {http.MethodGet, "", nil, (*visit).static},

	"redrive":        {http.MethodPost, "letters", []Action{Redrive}, (*visit).changeLetters},
	"redrive-as-new": {http.MethodPost, "letters", []Action{RedriveAsNew}, (*visit).changeLetters},
	"drop":           {http.MethodPost, "letters", []Action{Drop}, (*visit).changeLetters},
	"resolve":        {http.MethodPost, "unknown", []Action{Resolve}, (*visit).resolve},
	"decide-saga":    {http.MethodPost, "sagas", []Action{DecideSaga}, (*visit).decideSagas},
	"repair-outbox":  {http.MethodPost, "outbox", []Action{RepairOutbox}, (*visit).repairOutbox},
	"pause":          {http.MethodPost, "consumers", []Action{Pause}, (*visit).pauseOrResume},
	"reveal":         {http.MethodPost, "", []Action{Reveal}, (*visit).reveal},
	"stop":           {http.MethodPost, "", Actions(), (*visit).stop},
}

// ServeHTTP routes by the last segment of the path, so [http.StripPrefix] is optional. It responds with 400 to a
// malformed request, 403 to a missing permission or a foreign origin or host, 409 if the target has changed since it
// was shown, 413 to a form or query over 32 KiB, and 503 if the store fails.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	if !c.serves(r.Host) {
		http.Error(w, "The console is not served under this host name.", http.StatusForbidden)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), c.config.Timeout)
	defer cancel()
	v := &visit{Console: c, w: w, r: r, name: r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:], going: c.runs.going()}
	v.route = routes[v.name]
	err := v.admit()
	if err == nil {
		err = v.route.serve(v, ctx)
	}
	if err != nil {
		v.fail(ctx, err)
	}
}
