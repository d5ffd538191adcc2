package shards

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/logs"
)

// Defaults of [Config].
const (
	defaultConnections   = 40
	defaultReadEvery     = time.Minute
	defaultShutdownGrace = 25 * time.Second
)

// Config specifies the databases and the program to run for each.
type Config struct {
	// Databases returns the current list of databases; see [Environment]. Required.
	//
	// If a later call fails or returns none, the previous list stays in effect. If a database's address
	// changes, for example its password, its program is restarted.
	Databases func(ctx context.Context) ([]Database, error)
	// Run is the program for one database, as main is for a single one: it opens a pool, makes consumers, a
	// relay and a sweeper, and runs them until ctx ends. Required.
	//
	// If it returns earlier, it is restarted, so it must close what it opens and return errors instead of
	// exiting the process.
	Run func(ctx context.Context, database Database) error
	// Connections is the process's budget of database connections. It is divided evenly, with at least 2
	// for each database. Defaults to 40.
	//
	// A running program keeps its share until that exceeds twice the current share; it is then restarted.
	Connections int
	// ReadEvery is the interval between calls of Databases. Defaults to 1 minute.
	ReadEvery time.Duration
	// ShutdownGrace is how long to wait for all programs to stop. Defaults to 25 s, below the 30 s after
	// which Kubernetes kills a process.
	ShutdownGrace time.Duration
	// Logger gets a line when a database's program is down, one when it runs again, and one if two databases
	// share a namespace. Defaults to what slog.Default is at that moment.
	Logger *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.Connections == 0 {
		c.Connections = defaultConnections
	}
	if c.ReadEvery == 0 {
		c.ReadEvery = defaultReadEvery
	}
	if c.ShutdownGrace == 0 {
		c.ShutdownGrace = defaultShutdownGrace
	}
	c.Logger = logs.Or(c.Logger)
	return c
}

func (c Config) validate() error {
	var wrong []error
	refuse := func(is bool, text string) {
		if is {
			wrong = append(wrong, errors.New(text))
		}
	}
	refuse(c.Databases == nil, "Databases: is missing")
	refuse(c.Run == nil, "Run: is missing")
	refuse(c.Connections < 0, "Connections: is negative")
	refuse(c.ReadEvery < 0, "ReadEvery: is negative")
	refuse(c.ShutdownGrace < 0, "ShutdownGrace: is negative")
	return errors.Join(wrong...)
}

// Shards runs a program for many databases. It is made by [New].
type Shards struct {
	config     Config
	panics     logs.Tally
	ends       logs.Tally // of programs that had worked
	namespaces *namespaces
}

// New validates config and returns a Shards. Call [Shards.Run] to start it.
func New(config Config) (*Shards, error) {
	if err := config.validate(); err != nil {
		return nil, fmt.Errorf("new shards: %w", err)
	}
	config = config.withDefaults()
	return &Shards{config: config, namespaces: newNamespaces(config.Logger)}, nil
}

// Run runs the program for each database until ctx is done, and returns nil if all stop within ShutdownGrace. It
// returns an error immediately if the initial list can't be read. Other failures are logged and don't stop it.
func (s *Shards) Run(ctx context.Context) error {
	list, err := s.read(ctx)
	if err != nil {
		return fmt.Errorf("shards: %w", err)
	}
	islands := make(map[string]*island)
	again := time.NewTicker(s.config.ReadEvery)
	defer again.Stop()
	var unreadable logs.Outage
	for {
		if err == nil {
			s.follow(ctx, islands, list)
		}
		select {
		case <-ctx.Done():
			return s.end(islands)
		case <-again.C:
		}
		if list, err = s.read(ctx); ctx.Err() == nil {
			unreadable.Log(ctx, s.config.Logger, err, "list of databases can't be read: all goes on with the last one", "list of databases can be read again")
		}
	}
}

func (s *Shards) read(ctx context.Context) ([]Database, error) {
	list, err := s.config.Databases(ctx)
	if err != nil {
		return nil, fmt.Errorf("list databases: %w", err)
	}
	if err := check(list); err != nil {
		return nil, fmt.Errorf("list databases: %w", err)
	}
	return list, nil
}

// leastConnections lets an island keep working while one connection is busy for a long time.
const leastConnections = 2

// follow starts and stops islands to match list.
func (s *Shards) follow(ctx context.Context, islands map[string]*island, list []Database) {
	if ctx.Err() != nil {
		return
	}
	share := int32(max(leastConnections, s.config.Connections/len(list)))
	shrunk := false // shrink one pool per pass, because a restart interrupts work
	for _, one := range list {
		one.Connections = share
		there := islands[one.Name]
		switch {
		case there == nil || there.leaving:
		case there.database.Address != one.Address:
			s.config.Logger.InfoContext(ctx, "address of a database has changed: its program is restarted", "database", one.Name)
		case !shrunk && there.database.Connections > 2*share:
			shrunk = true
		default:
			continue
		}
		islands[one.Name] = s.begin(ctx, one, there)
	}
	for name, there := range islands {
		switch {
		case slices.ContainsFunc(list, func(one Database) bool { return one.Name == name }):
		case !there.leaving:
			s.config.Logger.InfoContext(ctx, "database is gone from the list: its program ends", "database", name)
			there.leave()
			s.namespaces.forget(name)
		case there.ended():
			delete(islands, name)
		}
	}
}

// end waits for all islands, whose context has ended.
func (s *Shards) end(islands map[string]*island) error {
	late := time.NewTimer(s.config.ShutdownGrace)
	defer late.Stop()
	over := false
	var left []string
	for name, one := range islands {
		if !over {
			select {
			case <-one.done:
				continue
			case <-late.C:
				over = true
			}
		}
		if !one.ended() {
			left = append(left, name)
		}
	}
	if len(left) == 0 {
		return nil
	}
	slices.Sort(left)
	return fmt.Errorf("shards: after %v the programs of these databases have not ended: %s", s.config.ShutdownGrace, strings.Join(left, ", "))
}
