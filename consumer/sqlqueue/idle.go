package sqlqueue

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/pgshared/lookout"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// restLeases is after how many leases a resting reader makes a trip anyway, to tidy.
const restLeases = 60

// hasUnread is true if the stream has a row beyond the position of the group $1.
const hasUnread = `
SELECT (transaction_id, "offset") > (last_processed_transaction_id, coalesce(offset_acked, 0))
FROM {offsets}, (SELECT transaction_id, "offset" FROM {messages} ORDER BY transaction_id DESC, "offset" DESC LIMIT 1) AS last
WHERE consumer_group = $1`

// idler is what the reader of a stream does between two trips that find nothing.
type idler struct {
	config       Config
	log          *subscription.Log
	news, holder string
	rung         <-chan struct{} // nil outside a service
}

// newIdler listens until stop is called.
func newIdler(ctx context.Context, config Config, tables names, log *subscription.Log) (i *idler, stop func()) {
	news := strings.ReplaceAll("("+hasUnread+") OR ("+findRestored+")", "$1", lookout.Text(config.Group))
	i, stop = &idler{config: config, log: log, news: tables.in(news), holder: tables.in(streams.FindHolder)}, func() {}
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
		return 0 // the message may wait behind a transaction for a moment
	case <-news:
	case <-time.After(longest):
	case <-ctx.Done():
	}
	return rest
}

// askHolder has a trip log the transaction behind which a message has waited for longer than a lease.
func (i *idler) askHolder(trip *pgx.Batch) {
	trip.Queue(i.holder).Query(func(found pgx.Rows) error {
		var holder streams.Holder
		_, err := pgx.ForEachRow(found, holder.Fields(), func() error {
			if holder.Seconds > i.config.Lease.Seconds() {
				i.log.Fault("held", "Stream waits until an older transaction ends", errors.New(holder.String()+" is open"),
					watermill.LogFields{"seconds": int(holder.Seconds)})
			}
			return nil
		})
		return err
	})
}
