package db

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// surveyTimeout is how long a host that is down delays a store's first statement.
const surveyTimeout = time.Second

// survey notes the timeline of each host of an address that has several. A new process has seen no primary yet, and the
// first that accepts writes may be an old one.
func (t *timelines) survey(ctx context.Context, config *pgx.ConnConfig) {
	hosts := make(map[string][]*pgconn.FallbackConfig) // each may be there with and without TLS
	for _, one := range append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...) {
		at := fmt.Sprint(one.Host, " ", one.Port)
		hosts[at] = append(hosts[at], one)
	}
	if len(hosts) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), surveyTimeout) // other callers rely on it too
	defer cancel()
	var asking sync.WaitGroup
	for _, ways := range hosts {
		own := config.Copy()
		own.Host, own.Port, own.TLSConfig, own.Fallbacks = ways[0].Host, ways[0].Port, ways[0].TLSConfig, ways[1:]
		asking.Go(func() {
			_ = connectAside(ctx, own, nil, func(conn *pgx.Conn) error { // a replica refuses, and a host may be down
				var at timeline
				if err := conn.QueryRow(ctx, `SELECT`+readTimeline, pgx.QueryExecModeExec).Scan(&at.cluster, &at.number); err != nil {
					return err
				}
				return t.meet(at)
			})
		})
	}
	asking.Wait()
}
