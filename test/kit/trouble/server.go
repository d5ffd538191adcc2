package trouble

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/migrations"
)

// Postgres is a server of one's own with the tables of oncebox, in which services log in as a role by its password.
type Postgres struct {
	server, replica *embedpg.Server // there may be no replica
	role            string
	hosts           string // of both, also when one of them is gone
	folder          string
	close           []func()
}

// owner looks after the server, and needs no password.
const owner = "postgres"

// StartPostgres starts a server with some settings. If it is replicated, it waits for its replica at COMMIT.
func StartPostgres(ctx context.Context, role string, replicated bool, settings map[string]string) (_ *Postgres, err error) {
	p := &Postgres{role: role}
	defer func() {
		if err != nil {
			p.Close()
		}
	}()
	if p.folder, err = os.MkdirTemp("", "oncebox-trouble-postgres-"); err != nil {
		return nil, err
	}
	p.close = append(p.close, func() { _ = os.RemoveAll(p.folder) })
	if err := p.tell("first"); err != nil {
		return nil, err
	}
	config := embedpg.Config{Own: true, Settings: map[string]string{"synchronous_commit": "on"}}
	maps.Copy(config.Settings, settings)
	if p.server, err = embedpg.Start(ctx, config); err != nil {
		return nil, err
	}
	p.close = append(p.close, p.server.Stop)
	if err := p.prepare(ctx); err != nil {
		return nil, err
	}
	if replicated {
		if p.replica, err = p.server.Replica(ctx, config); err != nil {
			return nil, err
		}
		p.close = append(p.close, p.replica.Stop)
		if err := p.do(ctx, `ALTER SYSTEM SET synchronous_standby_names = '*'`, reload); err != nil {
			return nil, err
		}
	}
	p.hosts, err = hosts(p.server, p.replica)
	return p, err
}

const reload = `SELECT pg_reload_conf()`

// prepare makes the tables of oncebox, and the role.
func (p *Postgres) prepare(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, p.server.DSN)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if err := migrations.Up(ctx, conn, migrations.Options{}); err != nil {
		return err
	}
	var rules string
	if err := conn.QueryRow(ctx, `SHOW hba_file`).Scan(&rules); err != nil {
		return err
	}
	return p.do(ctx,
		`CREATE ROLE $role LOGIN PASSWORD 'first'`,
		`GRANT USAGE ON SCHEMA oncebox TO $role`,
		`GRANT SELECT, INSERT, UPDATE, DELETE, TRUNCATE ON ALL TABLES IN SCHEMA oncebox TO $role`,
		`GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA oncebox TO $role`,
		`COPY (SELECT unnest(ARRAY['host all $role all scram-sha-256', 'host all all all trust', 'host replication all all trust'])) TO '`+rules+`'`,
		reload)
}

// do runs statements one after another, as the owner.
func (p *Postgres) do(ctx context.Context, statements ...string) error {
	conn, err := pgx.Connect(ctx, p.server.DSN)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	for _, one := range statements {
		if _, err := conn.Exec(ctx, strings.ReplaceAll(one, "$role", p.role)); err != nil {
			return fmt.Errorf("%s: %w", one, err)
		}
	}
	return nil
}

// Close ends the servers and removes their data.
func (p *Postgres) Close() {
	for _, one := range slices.Backward(p.close) {
		one()
	}
	p.close = nil
}

// Login is how a process finds the server that writes, in the way that docs/deployment.md asks for.
type Login struct {
	Address  string // without a password
	Password string // the file that has it, whenever it changes
}

// Service is the login of the services.
func (p *Postgres) Service() Login { return p.login(p.role) }

// Owner is the login of who looks after the server.
func (p *Postgres) Owner() Login { return p.login(owner) }

func (p *Postgres) login(user string) Login {
	return Login{
		Address:  "postgres://" + user + "@" + p.hosts + "/postgres?sslmode=disable&target_session_attrs=read-write&connect_timeout=3",
		Password: p.password(),
	}
}

func (p *Postgres) password() string { return filepath.Join(p.folder, "password") }

// tell has new connections use a password.
func (p *Postgres) tell(password string) error {
	next := p.password() + ".next"
	return errors.Join(os.WriteFile(next, []byte(password), 0o600), os.Rename(next, p.password()))
}

// Pool opens one with so many connections; 0 takes the default of pgxpool.
func (l Login) Pool(ctx context.Context, connections int32) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(l.Address)
	if err != nil {
		return nil, err
	}
	if connections > 0 {
		config.MaxConns = connections
	}
	config.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
		password, err := os.ReadFile(l.Password)
		config.Password = string(password)
		return err
	}
	return pgxpool.NewWithConfig(ctx, config)
}

// hosts is the part of an address that names servers.
func hosts(servers ...*embedpg.Server) (all string, err error) {
	for _, one := range servers {
		if one == nil {
			continue
		}
		config, err := pgx.ParseConfig(one.DSN)
		if err != nil {
			return "", err
		}
		if all != "" {
			all += ","
		}
		all += fmt.Sprintf("127.0.0.1:%d", config.Port)
	}
	return all, nil
}
