package growth_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// polled is how many messages a poll takes.
const polled = 100

func TestPoll_ReadsNoMoreBehindAnOpenTransaction(t *testing.T) {
	messages := 20_000
	if *reporting {
		messages = 1_000_000
	}
	without, with := pollAfter(t, messages, false), pollAfter(t, messages, true)
	assert.GreaterOrEqual(t, without.ofTopic, polled, "the meter sees nothing")
	assert.LessOrEqual(t, with.ofTopic, without.ofTopic)
	assert.LessOrEqual(t, with.others, without.others+5, "beyond the row that lists the open transactions")
	if *reporting {
		fmt.Fprintf(&report, "a poll after %d messages: %v\nand behind an open transaction: %v\n", messages, without, with)
	}
}

// pollAfter has a group read a number of messages, and measures its next polls: the most that one reads, and their median time.
func pollAfter(t *testing.T, messages int, open bool) cost {
	const inPublic, sample = `SET search_path = public`, 50 * polled
	ctx, dsn := t.Context(), pgtest.Installed(t)
	owner := connect(t, dsn, inPublic, nil)
	must(owner.Exec(ctx, makeTopics))
	read := func(count int, setup string) *polls {
		must(owner.Exec(ctx, fmt.Sprintf(`DO $$ BEGIN FOR i IN 1..%d LOOP
  INSERT INTO watermill_stream (payload) SELECT '' FROM generate_series(1, %d); COMMIT;
END LOOP; END $$`, count/polled, polled)))
		p := new(polls)
		pool := connect(t, dsn, setup, p.note, func(config *pgxpool.Config) { config.ConnConfig.Tracer = p })
		subscriber := must(sqlqueue.NewSubscriber(sqlqueue.Config{Pool: pool, Schema: "public", Group: upToDate}))
		defer subscriber.Close()
		delivered := must(subscriber.Subscribe(ctx, "stream"))
		for range count {
			await.Receive(t, 3*time.Minute, delivered, "no message comes").Ack()
		}
		return p
	}
	read(polled, inPublic)
	if open {
		older := must(connect(t, dsn, inPublic, nil).Begin(ctx))
		defer older.Rollback(ctx)
		must(older.Exec(ctx, `INSERT INTO watermill_stream DEFAULT VALUES`))
	}
	read(messages, inPublic)
	times, most := read(sample, inPublic).times, read(sample, explainAll).most
	slices.Sort(times)
	most.took = times[len(times)/2]
	return most
}

// cost is that of a poll. Dead versions of a row count only among the buffers.
type cost struct {
	ofTopic, others, buffers int
	took                     time.Duration
}

func (c cost) String() string {
	return fmt.Sprintf("%d rows of the topic, %d other rows, %d buffers, %.1f ms", c.ofTopic, c.others, c.buffers, c.took.Seconds()*1000)
}

func (c *cost) add(n node) {
	switch rows := int((n.Rows + n.Filtered + n.Rechecked) * n.Loops); {
	case n.Table == "" || strings.HasPrefix(n.Table, "pg_") || !strings.HasSuffix(n.Kind, "Scan"):
	case n.Table == "watermill_stream":
		c.ofTopic += rows
	default:
		c.others += rows
	}
	for _, child := range n.Plans {
		c.add(child)
	}
}

// polls is a tracer that measures the batches of one connection.
type polls struct {
	mu            sync.Mutex
	began         time.Time
	current, most cost
	times         []time.Duration
}

func (p *polls) note(_ *pgconn.PgConn, notice *pgconn.Notice) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, plan, is := strings.Cut(notice.Message, "plan:\n"); is {
		var explained struct{ Plan node }
		check(json.Unmarshal([]byte(plan), &explained))
		p.current.add(explained.Plan)
		p.current.buffers += int(explained.Plan.Hit + explained.Plan.Read)
	}
}

func (p *polls) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.began, p.current = time.Now(), cost{}
	return ctx
}

func (p *polls) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.times = append(p.times, time.Since(p.began))
	p.most = cost{ofTopic: max(p.most.ofTopic, p.current.ofTopic), others: max(p.most.others, p.current.others), buffers: max(p.most.buffers, p.current.buffers)}
}

func (*polls) TraceBatchQuery(context.Context, *pgx.Conn, pgx.TraceBatchQueryData) {}
func (*polls) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData)     {}
func (*polls) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}
