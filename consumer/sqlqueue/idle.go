package sqlqueue

import (
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/pgshared/lookout"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// restLeases is after how many leases a resting reader makes a trip anyway, to tidy.
const restLeases = 60

// hasUnread is true if the stream has a row beyond the front of the group $1, or if the transaction of a gap has ended.
const hasUnread = `
SELECT (SELECT ARRAY[transaction_id::text::bigint, "offset"] FROM {messages} ORDER BY transaction_id DESC, "offset" DESC LIMIT 1) > progress[cardinality(progress) - 1:]
  OR EXISTS (
    SELECT FROM unnest(progress[:cardinality(progress) - 2]) WITH ORDINALITY AS gap (id, at)
    WHERE at % 2 = 1 AND pg_visible_in_snapshot(id::text::xid8, pg_current_snapshot())
  )
FROM (SELECT ` + streams.Progress + ` AS progress FROM {offsets} AS place WHERE consumer_group = $1 LIMIT 1) AS reached`

// idler is what the reader of a stream does between two trips that find nothing.
type idler struct {
	config Config
	news   string
	rung   <-chan struct{} // nil outside a service
}

// newIdler listens until stop is called.
func newIdler(ctx context.Context, config Config, tables names) (i *idler, stop func()) {
	news := strings.ReplaceAll("("+hasUnread+") OR ("+findRestored+")", "$1", lookout.Text(config.Group))
	i, stop = &idler{config: config, news: tables.in(news)}, func() {}
	if published, is := ctx.Value(streams.Published{}).(*bell.Bell); is {
		i.rung, stop = published.Listen()
	}
	return i, stop
}

// wait waits for rest, and returns the interval to go on with. Once rest has grown to PollInterval, it waits until the
// stream has news, and shares the polls for that.
func (i *idler) wait(ctx context.Context, rest time.Duration) time.Duration {
	var news <-chan struct{}
	longest := rest
	if rest >= i.config.PollInterval {
		var stop func()
		news, stop = lookout.Watch(ctx, i.config.Pool, i.news, rest)
		defer stop()
		longest = max(rest, restLeases*i.config.Lease)
	}
	select {
	case <-i.rung:
		return 0 // more may follow
	case <-news:
	case <-time.After(longest):
	case <-ctx.Done():
	}
	return rest
}
