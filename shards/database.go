package shards

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/namespace"
)

// Database describes one database. It is printed and logged as its name, since the address may hold a password.
type Database struct {
	// Name identifies the database: 1 to 63 letters, digits, "-" and "_". It is safe to use in topics and labels.
	// It is also the namespace of new consumers; see [Database.Pool].
	Name string
	// Address is a URL as in postgres://user@host/database.
	Address string
	// Connections is the pool's share of [Config].Connections. It is set before [Config].Run is called.
	Connections int32
}

// connectTimeout is ample for a healthy server, and quickly detects one that drops packets.
const connectTimeout = 5 * time.Second

// Pool opens a pool of at most d.Connections connections. Close it before [Config].Run returns.
//
// A store on this pool gives new consumers and sagas d.Name as their namespace, so that equal keys in two databases
// get different message IDs and provider keys. If you open the pool yourself, set postgres.Config.Namespace to d.Name.
//
// The connect timeout is 5 seconds unless the address sets connect_timeout.
func (d Database) Pool(ctx context.Context) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(d.Address)
	if err != nil {
		return nil, fmt.Errorf("database %s: %w", d.Name, errAddress)
	}
	if d.Connections > 0 {
		config.MaxConns = d.Connections
		config.MinConns, config.MinIdleConns = min(config.MinConns, d.Connections), min(config.MinIdleConns, d.Connections)
	}
	if config.ConnConfig.ConnectTimeout == 0 {
		config.ConnConfig.ConnectTimeout = connectTimeout
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	namespace.Attach(pool, d.offer(ctx))
	return pool, nil
}

// offer is what a store on this database learns of it.
func (d Database) offer(ctx context.Context) namespace.Offer {
	offer := namespace.Offer{Name: d.Name, Connections: d.Connections}
	if all, is := ctx.Value(namespacesKey{}).(*namespaces); is {
		offer.Tell = func(ctx context.Context, consumer, has string) { all.note(ctx, d.Name, consumer, has) }
	}
	return offer
}

// Format prints the name, whatever the verb.
func (d Database) Format(to fmt.State, _ rune) { _, _ = io.WriteString(to, d.Name) }

// LogValue returns the name.
func (d Database) LogValue() slog.Value { return slog.StringValue(d.Name) }

// MarshalText returns the name.
func (d Database) MarshalText() ([]byte, error) { return []byte(d.Name), nil }

var errAddress = errors.New("its address can't be read; it is a URL, as in postgres://user@host/database")

// Environment returns a [Config].Databases that reads name=address pairs, separated by white space, from an
// environment variable:
//
//	SHOP_DATABASES="eu1=postgres://shop@db-eu1/shop us1=postgres://shop@db-us1/shop"
//
// A process does not see changes to its environment. To add and remove databases while it runs, set the
// variable to the absolute path of a file that holds the list, such as a mounted secret. Lines in it that
// begin with # are comments. Replace the file atomically, by renaming.
func Environment(variable string) func(context.Context) ([]Database, error) {
	return func(context.Context) ([]Database, error) {
		list := strings.TrimSpace(os.Getenv(variable))
		if list == "" {
			return nil, fmt.Errorf("%s is not set; it lists databases, %s", variable, form)
		}
		where := variable
		if filepath.IsAbs(list) {
			content, err := os.ReadFile(list)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", variable, err)
			}
			where, list = "the file that "+variable+" names", comment.ReplaceAllString(string(content), "")
		}
		databases, err := parse(list)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", where, err)
		}
		return databases, nil
	}
}

const form = "as in eu1=postgres://user@host/database us1=postgres://user@host/database"

var (
	comment = regexp.MustCompile(`(?m)^\s*#.*$`)
	name    = regexp.MustCompile(`^[A-Za-z0-9_-]{1,63}$`)
)

// parse reads a list. Its errors show no address.
func parse(list string) (databases []Database, err error) {
	for i, one := range strings.Fields(list) {
		label, address, _ := strings.Cut(one, "=")
		if !name.MatchString(label) || !strings.HasPrefix(address, "postgres://") && !strings.HasPrefix(address, "postgresql://") {
			return nil, fmt.Errorf("entry %d is not name=address, %s", i+1, form)
		}
		databases = append(databases, Database{Name: label, Address: address})
	}
	return databases, check(databases)
}

// check rejects an empty list, and invalid or duplicate names.
func check(databases []Database) error {
	if len(databases) == 0 {
		return errors.New("it lists no database")
	}
	seen := make(map[string]bool)
	for i, one := range databases {
		switch {
		case !name.MatchString(one.Name):
			return fmt.Errorf("name of database %d is not 1 to 63 letters, digits, - and _", i+1)
		case seen[one.Name]:
			return fmt.Errorf("database %s is there twice", one.Name)
		}
		seen[one.Name] = true
	}
	return nil
}
