package sqlqueue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

const (
	// writers is how many pages are written at once. The rest of the pool is for handlers.
	writers = 2
	// mostShared is the number of messages from which a transaction takes no further page.
	mostShared = 500
	// mostInserted is the number of bytes from which a statement takes no further message.
	mostInserted = 1 << 20
	// writeTimeout bounds one transaction. A table that stays locked for longer holds up only its own topic.
	writeTimeout = 5 * time.Second
	// sharedWait is how long pages wait together for a lock. Then each goes by itself, so that a locked table holds up only its own.
	sharedWait = 50 * time.Millisecond
)

// sink inserts the messages of an outbox into the tables of their topics.
type sink struct {
	*connection
	turn    chan struct{}
	inserts sync.Map // topic → statement

	mu      sync.Mutex // guards waiting
	waiting []*waitingPage
}

// waitingPage may be written by the goroutine of another page.
type waitingPage struct {
	messages []store.Outgoing
	ctx      context.Context //nolint:containedctx // its end must stop the write
	written  chan bool
}

// writeTogether lets the pages of a relay's round share a transaction. It reports whether this one is written. If not, it goes by itself.
func (s *sink) writeTogether(ctx context.Context, page outbox.Page) bool {
	own := &waitingPage{page.Messages, ctx, make(chan bool, 1)}
	s.mu.Lock()
	s.waiting = append(s.waiting, own)
	s.mu.Unlock()
	runtime.Gosched() // the other pages of the round are about to come
	select {
	case written := <-own.written:
		return written
	case s.turn <- struct{}{}:
		s.writeWith(own)
		<-s.turn
	case <-ctx.Done():
		if s.takeWith(own, 0) != nil {
			return false
		}
	}
	return <-own.written
}

// takeWith returns own and other pages up to a number of messages, or nil if own is taken already.
func (s *sink) takeWith(own *waitingPage, most int) []*waitingPage {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.waiting, own) {
		return nil
	}
	taken, count := []*waitingPage{own}, len(own.messages)
	s.waiting = slices.DeleteFunc(s.waiting, func(one *waitingPage) bool {
		fits := one != own && count+len(one.messages) <= most
		if fits {
			taken, count = append(taken, one), count+len(one.messages)
		}
		return fits || one == own
	})
	return taken
}

// writeWith stops as soon as the context of any page ends, since that bucket may have a new owner.
func (s *sink) writeWith(own *waitingPage) {
	taken := s.takeWith(own, mostShared)
	ctx, cancel := context.WithCancel(own.ctx)
	defer cancel()
	var messages []store.Outgoing
	for _, one := range taken {
		defer context.AfterFunc(one.ctx, cancel)()
		messages = append(messages, one.messages...)
	}
	written := len(taken) > 1 && s.write(ctx, sharedWait, messages...) == nil
	for _, one := range taken {
		one.written <- written
	}
}

// Publish writes a page in one transaction. If a topic or a message is at fault, it writes them one by one instead.
func (s *sink) Publish(ctx context.Context, page outbox.Page) []error {
	if s.writeTogether(ctx, page) {
		return make([]error, len(page.Messages))
	}
	var err error
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
		s.creator.EnsureAll(ctx, page)
		err = s.write(ctx, writeTimeout, page.Messages...)
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", outbox.ErrOutage, context.Cause(ctx))
	}
	if err == nil || !errors.Is(err, outbox.ErrTopicOutage) && errors.Is(err, outbox.ErrOutage) {
		all := make([]error, len(page.Messages))
		for i := range all {
			all[i] = err
		}
		return all
	}
	shut := make(map[string]error)
	return outbox.PublishChains(page.Messages, 1, func(one store.Outgoing) error {
		if err := shut[one.Topic]; err != nil {
			return err
		}
		err := s.write(ctx, writeTimeout, one)
		if errors.Is(err, outbox.ErrTopicOutage) || errors.Is(err, outbox.ErrOutage) {
			shut[one.Topic] = err
		}
		return err
	})
}

// writeSettings keeps Postgres from planning each insert for the length of its arrays.
const writeSettings = `SELECT set_config('lock_timeout', $1, true), set_config('plan_cache_mode', 'force_generic_plan', true)`

// rows are the arguments of one insert.
type rows struct {
	query         *pgx.QueuedQuery
	ids, metadata []string
	payloads      [][]byte
	bytes         int
}

func (r *rows) add(one store.Outgoing) {
	metadata := metadataOf(one)
	r.ids, r.payloads, r.metadata = append(r.ids, one.ID), append(r.payloads, one.Payload), append(r.metadata, metadata)
	r.bytes += len(one.Payload) + len(metadata)
	r.query.Arguments = []any{r.ids, r.payloads, r.metadata}
}

// write inserts messages in order, all or none. Its errors are those of [outbox.Sink].
func (s *sink) write(ctx context.Context, lockWait time.Duration, messages ...store.Outgoing) error {
	ctx, cancel := context.WithTimeout(ctx, 2*writeTimeout)
	defer cancel()
	var trip pgx.Batch // runs as one transaction
	trip.Queue(writeSettings, fmt.Sprint(lockWait.Milliseconds()))
	filling := make(map[string]*rows)
	for _, one := range messages {
		insert, err := s.insertInto(ctx, one.Topic)
		if err != nil {
			return err
		}
		if filling[insert] == nil || filling[insert].bytes >= mostInserted {
			filling[insert] = &rows{query: trip.Queue(insert)}
		}
		filling[insert].add(one)
	}
	err := s.config.Pool.SendBatch(ctx, &trip).Close()
	if err != nil {
		s.inserts.Clear() // a table may have changed
	} else {
		s.waker.wake(messages)
	}
	return classify(err)
}

func (s *sink) insertInto(ctx context.Context, topic string) (string, error) {
	if known, is := s.inserts.Load(topic); is {
		insert, _ := known.(string)
		return insert, nil
	}
	found, err := s.shapeOf(ctx, topic)
	switch {
	case errors.Is(err, errMissing), found.table == "":
		return "", fmt.Errorf("%w: %w", outbox.ErrTopicOutage, err)
	case err != nil:
		return "", classify(err)
	}
	columns, values := `uuid, payload, metadata`, `id, payload, metadata::json`
	if found.payload != "bytea" {
		values = `id, convert_from(nullif(payload, ''), 'UTF8')::` + found.payload + `, metadata::json`
	}
	if found.stream {
		columns, values = columns+`, transaction_id`, values+`, pg_current_xact_id()`
	}
	insert := `INSERT INTO ` + found.table + ` (` + columns + `) SELECT ` + values + `
FROM unnest($1::text[], $2::bytea[], $3::text[]) WITH ORDINALITY AS sent (id, payload, metadata, place) ORDER BY place`
	s.inserts.Store(topic, insert)
	return insert, nil
}

// metadataOf is the metadata that outbox/sink/watermill would publish.
func metadataOf(one store.Outgoing) string {
	metadata := make(map[string]string, len(one.Headers)+1)
	maps.Copy(metadata, one.Headers)
	delete(metadata, headers.OnWire)
	if one.Key != "" {
		metadata[outbox.MetadataKey] = one.Key
	}
	encoded, _ := json.Marshal(metadata) // strings never fail
	return string(encoded)
}

// classify says whose fault an error is, by https://www.postgresql.org/docs/current/errcodes-appendix.html
func classify(err error) error {
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	switch {
	case err == nil:
		return nil
	case !refused:
	case strings.HasPrefix(refusal.Code, "22"): // its text may quote the payload
		return dedup.Permanent(fmt.Errorf("payload or ID does not fit its column (SQLSTATE %s); a column of type json takes only JSON", refusal.Code))
	case strings.HasPrefix(refusal.Code, "23"), strings.HasPrefix(refusal.Code, "P0"), strings.HasPrefix(refusal.Code, "54"): // a constraint, a trigger, a limit
		return err
	case strings.HasPrefix(refusal.Code, "42"), refusal.Code == "3F000", refusal.Code == "55P03": // no table, grant or schema; a lock
		return fmt.Errorf("%w: %w", outbox.ErrTopicOutage, err)
	}
	return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
}
