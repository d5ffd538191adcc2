package rig

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/migrations"
)

// Server is a Postgres with a template for the databases of a run. It is not safe for concurrent use.
type Server struct {
	// Config connects to the server.
	Config *pgxpool.Config
	// Name is that of the template. No other run has it.
	Name string

	undo []string // statements that remove what the run has made
}

// NewServer connects to nothing yet. The names of its databases begin with prefix.
func NewServer(dsn, prefix string) (*Server, error) {
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	return &Server{Config: config, Name: prefix + "_" + strings.ToLower(rand.Text()[:8])}, nil
}

// CreateRole creates a role, which lasts until Close.
func (s *Server) CreateRole(ctx context.Context, name string) error {
	return s.create(ctx, "ROLE "+name, "", "")
}

// CreateTemplate creates a database with the tables of oncebox, and runs the statements in it.
func (s *Server) CreateTemplate(ctx context.Context, statements string) error {
	if err := s.create(ctx, "DATABASE "+s.Name, "", " WITH (FORCE)"); err != nil {
		return err
	}
	return once(ctx, s.configOf(s.Name), func(conn *pgx.Conn) error {
		if err := migrations.Up(ctx, conn, migrations.Options{}); err != nil {
			return err
		}
		_, err := conn.Exec(ctx, statements)
		return err
	})
}

// Copy makes the database of a worker from the template, and returns how to connect to it.
func (s *Server) Copy(ctx context.Context, worker int) (*pgxpool.Config, error) {
	name := fmt.Sprint(s.Name, "_", worker)
	return s.configOf(name), s.create(ctx, "DATABASE "+name, " TEMPLATE "+s.Name, " WITH (FORCE)")
}

// Close drops all that the run has created, even if ctx has ended.
func (s *Server) Close(ctx context.Context) (err error) {
	for _, statement := range slices.Backward(s.undo) {
		err = errors.Join(err, ExecOnce(context.WithoutCancel(ctx), s.Config, statement))
	}
	return err
}

func (s *Server) configOf(database string) *pgxpool.Config {
	config := s.Config.Copy()
	config.ConnConfig.Database = database
	return config
}

func (s *Server) create(ctx context.Context, what, how, howToDrop string) error {
	s.undo = append(s.undo, "DROP "+strings.Replace(what, " ", " IF EXISTS ", 1)+howToDrop)
	return ExecOnce(ctx, s.Config, "CREATE "+what+how)
}

func once(ctx context.Context, config *pgxpool.Config, use func(conn *pgx.Conn) error) error {
	conn, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	return use(conn)
}

// ExecOnce runs a statement on a connection of its own, by the simple protocol.
func ExecOnce(ctx context.Context, config *pgxpool.Config, statement string) error {
	return once(ctx, config, func(conn *pgx.Conn) error {
		_, err := conn.PgConn().Exec(ctx, statement).ReadAll()
		return err
	})
}
