package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store"
)

// linkOf is what the driver reports about a connection.
func linkOf(conn *pgx.Conn) (link store.Link, process uint32) {
	config := conn.Config()
	link.Prepares = config.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement && config.StatementCacheCapacity > 0
	return link, conn.PgConn().PID()
}

func (s pgxSource) linked(ctx context.Context, run func(session, store.Link, uint32) error) error {
	return s.acquireFunc(ctx, func(pooled *pgxpool.Conn) error {
		link, process := linkOf(pooled.Conn())
		link.Connections = int(s.pool.Config().MaxConns)
		return run(pgxSession{pooled}, link, process)
	})
}

func (s sqlSource) linked(ctx context.Context, run func(session, store.Link, uint32) error) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // gives it back
	var link store.Link
	var process uint32
	err = conn.Raw(func(driver any) error {
		if pgxs, is := driver.(interface{ Conn() *pgx.Conn }); is { // other drivers don't expose it
			link, process = linkOf(pgxs.Conn())
		}
		return nil
	})
	if err != nil {
		return err
	}
	link.Connections = s.db.Stats().MaxOpenConnections
	return run(sqlSession{conn}, link, process)
}
