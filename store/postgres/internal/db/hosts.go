package db

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/pgshared/beside"
)

// surveyTimeout is how long a host that is down delays a store's first statement.
const surveyTimeout = time.Second

// survey notes the timeline of each host of an address that has several. A new process has seen no primary yet, and the
// first that accepts writes may be an old one.
func (t *timelines) survey(ctx context.Context, pool *pgxpool.Config, config *pgx.ConnConfig) {
	if len(beside.AddressOf(config).Servers) < 2 {
		return
	}
	ctx = context.WithoutCancel(ctx) // other callers rely on it too
	renewing, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	if renewed, err := beside.Settings(renewing, pool); err == nil { // the password of an open connection may have expired
		config = renewed
	}
	var asking sync.WaitGroup
	for _, server := range beside.AddressOf(config).Servers {
		asking.Go(func() { _ = t.ask(ctx, server.Only(config)) }) // a replica refuses, and a host may be down
	}
	asking.Wait()
}

// ask notes the timeline of one server.
func (t *timelines) ask(ctx context.Context, config *pgx.ConnConfig) error {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	conn, err := beside.ConnectWith(ctx, config)
	if err != nil {
		return err
	}
	defer beside.Close(ctx, conn.PgConn())
	var at timeline
	if err := conn.QueryRow(ctx, `SELECT`+readTimeline, pgx.QueryExecModeExec).Scan(&at.cluster, &at.number); err != nil {
		return err
	}
	return t.meet(at)
}
