package console

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store"
)

// Store is the part of a store that the console uses. The stores of package postgres implement it. Use a separate
// pool, so that pages never take connections from consumers; two connections are enough.
type Store interface {
	store.Watched
	store.Repairs
	store.Forecasting
	store.Auditing
	store.Resolver
	store.Operator
	store.Sagas
	store.Advising
}

// Roles are those that a console cannot do without; see [NewFor].
type Roles interface {
	store.Watched
	store.Repairs
	store.Forecasting
	store.Auditing
	store.Resolver
}

// Action is an operation that requires permission from [Config.May].
type Action string

// The actions.
const (
	// Redrive redrives dead letters, unless that would repeat an effect.
	Redrive Action = "redrive"
	// RedriveAsNew redrives dead letters that have taken effect, or may have: a customer may be charged twice.
	RedriveAsNew Action = "redrive-as-new"
	// Drop removes dead letters permanently.
	Drop Action = "drop"
	// Resolve settles a record with an unknown outcome, or lets it run again.
	Resolve Action = "resolve"
	// DecideSaga retries instances of sagas, turns them back, or marks their step as done.
	DecideSaga Action = "decide-saga"
	// RepairOutbox retries, skips or drops parked messages.
	RepairOutbox Action = "repair-outbox"
	// Reveal shows payloads, metadata, saga data, provider keys and whole error texts.
	Reveal Action = "reveal"
	// Pause pauses and resumes consumers.
	Pause Action = "pause"
)

// Actions returns all actions.
func Actions() []Action {
	return []Action{Redrive, RedriveAsNew, Drop, Resolve, DecideSaga, RepairOutbox, Reveal, Pause}
}

// Config is the configuration of a console. The zero Config is read-only. Its functions are called concurrently.
type Config struct {
	// Name is in the header of each page, such as "shop, production". Defaults to none.
	Name string
	// Who returns the name of the logged-in operator, for the audit trail: 1 to 255 bytes of UTF-8. If the name is
	// empty or invalid, the request is read-only. Required with May.
	Who func(r *http.Request) string
	// May reports whether an operator may perform an action. It is called for every action on every page, so it should
	// be quick. By default, no action is allowed.
	May func(who string, action Action) bool
	// Keyers maps consumer names to their [consumer.Config].Key. The console uses them to forecast what a topic's
	// other consumers will do with a redriven message. Without them, it only lists those consumers.
	Keyers map[string]consumer.Keyer
	// Hosts lists the allowed names and addresses of the Host header, without ports. Defaults to any, which is safe
	// behind a cookie or token login. If only the network restricts access, set it to prevent DNS rebinding.
	Hosts []string
	// Origins lists additional origins that may submit forms, such as "http://ops.internal:8080". It is needed on
	// plain HTTP behind a proxy that rewrites Host. Defaults to none.
	Origins []string
	// Rate limits each bulk action to this many changes per second, 1 to 10,000. Defaults to 50, as in the command.
	Rate int
	// Timeout limits the wait for the store, per page and per change. Defaults to 10 seconds; grouping 10,000 letters
	// takes about a second on an idle database.
	Timeout time.Duration
	// Logger gets the store's errors, which pages don't show. Defaults to [slog.Default].
	Logger *slog.Logger
}

const maxRate = 10_000

// complete applies the defaults and validates the configuration.
func (c Config) complete() (Config, error) {
	c.Rate, c.Timeout, c.Logger = cmp.Or(c.Rate, 50), cmp.Or(c.Timeout, 10*time.Second), cmp.Or(c.Logger, slog.Default())
	c.Keyers, c.Hosts = maps.Clone(c.Keyers), slices.Clone(c.Hosts)
	var wrong []error
	check := func(holds bool, format string, args ...any) {
		if !holds {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	check(c.May == nil || c.Who != nil, "Who: is required with May, since the trail names the operator")
	check(c.Rate >= 1 && c.Rate <= maxRate, "Rate: %d is not from 1 to %d", c.Rate, maxRate)
	check(c.Timeout > 0, "Timeout: %v is negative", c.Timeout)
	for name, keyer := range c.Keyers {
		check(keyer != nil, "Keyers: that of %q is nil", name)
	}
	for i, host := range c.Hosts {
		c.Hosts[i] = strings.ToLower(strings.Trim(host, "[]"))
		check(host != "" && !strings.ContainsAny(c.Hosts[i], "/]* ") && strings.Count(host, ":") != 1, "Hosts: %q is not a name or address without a port", host)
	}
	return c, errors.Join(wrong...)
}
