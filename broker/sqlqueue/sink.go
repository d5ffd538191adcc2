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
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/internal/rounds"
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
	// writeTimeout is half the time for one transaction.
	writeTimeout = 5 * time.Second
	// lockWait is how long a page waits for a lock, and keeps a writer from other topics. After that, all wait only sharedWait for a minute.
	lockWait = time.Second
	// sharedWait is how long pages wait together for a lock. Then each goes by itself, so that a locked table holds up only its own.
	sharedWait = 50 * time.Millisecond
)

// sink inserts the messages of an outbox into the tables of their topics.
type sink struct {
	*connection
	turn     chan struct{}
	inserts  sync.Map      // topic → statement
	books    *rounds.Books // nil unless it is the result of Join
	lockedAt atomic.Int64  // when a page last gave up waiting, in Unix seconds

	mu      sync.Mutex // guards waiting
	waiting []*waitingPage
}

// part is what one bucket adds to a transaction. Only a sink with books uses its step.
type part struct {
	messages []store.Outgoing
	step     rounds.Step
}

// waitingPage may be written by the goroutine of another page.
type waitingPage struct {
	part
	ctx     context.Context //nolint:containedctx // its end must stop the write
	written chan error
}

var errAlone = errors.New("the page was not written with others")

// writeTogether lets the pages of a relay's round share a transaction. After errAlone the page goes by itself.
func (s *sink) writeTogether(ctx context.Context, page part) error {
	own := &waitingPage{page, ctx, make(chan error, 1)}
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
			return errAlone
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
	var parts []part
	for _, one := range taken {
		defer context.AfterFunc(one.ctx, cancel)()
		parts = append(parts, one.part)
	}
	err := errAlone
	if len(taken) > 1 {
		err = s.write(ctx, sharedWait, parts...)
	}
	if err != nil && (s.books == nil || isRolledBack(err)) {
		err = errAlone
	}
	for _, one := range taken {
		one.written <- err
	}
}

// Publish writes a page in one transaction. If a topic or a message is at fault, it writes them one by one instead.
func (s *sink) Publish(ctx context.Context, page outbox.Page) []error {
	return s.publish(ctx, page.Messages, rounds.Step{})
}

// publishStep is the [rounds.Publish] of a sink with books. A retry with an unknown outcome gives the bucket up, or its cursor could
// commit after a later one.
func (s *sink) publishStep(ctx context.Context, messages []store.Outgoing, step rounds.Step) []error {
	results := s.publish(ctx, messages, step)
	for i, err := range results {
		if step.Retried != nil && err != nil && !isRolledBack(err) {
			results[i] = fmt.Errorf("%w: %w", outbox.ErrFenced, err)
		}
	}
	return results
}

func (s *sink) publish(ctx context.Context, messages []store.Outgoing, step rounds.Step) []error {
	err := s.writeTogether(ctx, part{messages, step})
	if errors.Is(err, errAlone) {
		select {
		case s.turn <- struct{}{}:
			defer func() { <-s.turn }()
			s.creator.EnsureAll(ctx, outbox.Page{Messages: messages})
			err = s.writeAlone(ctx, part{messages, step})
		case <-ctx.Done():
			err = fmt.Errorf("%w: %w", outbox.ErrOutage, context.Cause(ctx))
		}
	}
	switch {
	case s.books != nil && step.Retried == nil && isRolledBack(err) && !errors.Is(err, outbox.ErrFenced):
		return slices.Repeat([]error{outbox.ErrNotTried}, len(messages))
	case !isRolledBack(err), errors.Is(err, outbox.ErrFenced):
		return slices.Repeat([]error{err}, len(messages))
	}
	shut := make(map[string]error)
	return outbox.PublishChains(messages, 1, func(one store.Outgoing) error {
		if err := shut[one.Topic]; err != nil {
			return err
		}
		err := s.writeAlone(ctx, part{[]store.Outgoing{one}, rounds.Step{Cursor: step.Cursor, Retried: []int64{one.Number}}})
		if table, _ := s.tableOf(one.Topic); streams.IsLocked(err) {
			err = fmt.Errorf("table %s is locked: %w", table, err)
		}
		if errors.Is(err, outbox.ErrTopicOutage) || errors.Is(err, outbox.ErrOutage) {
			shut[one.Topic] = err
		}
		return err
	})
}

func (s *sink) writeAlone(ctx context.Context, page part) error {
	wait := lockWait
	if time.Since(time.Unix(s.lockedAt.Load(), 0)) < time.Minute {
		wait = sharedWait
	}
	err := s.write(ctx, wait, page)
	if streams.IsLocked(err) {
		s.lockedAt.Store(time.Now().Unix())
	}
	return err
}

// writeSettings keeps Postgres from planning each insert for the length of its arrays. A slow insert ends at the server before the
// transaction's time is over, so that its outcome is known.
const writeSettings = `SELECT set_config('lock_timeout', $1, true), set_config('statement_timeout', '9s', true), set_config('plan_cache_mode', 'force_generic_plan', true)`

// rows are the arguments of one insert.
type rows struct {
	query         *pgx.QueuedQuery
	ids, metadata []string
	payloads      [][]byte
	bytes         int
}

func (r *rows) add(one store.Outgoing) {
	metadata := metadataOf(one)
	if one.Payload == nil { // it would be NULL
		one.Payload = []byte{}
	}
	r.ids, r.payloads, r.metadata = append(r.ids, one.ID), append(r.payloads, one.Payload), append(r.metadata, metadata)
	r.bytes += len(one.Payload) + len(metadata)
	r.query.Arguments = []any{r.ids, r.payloads, r.metadata}
}

// write inserts messages in order, all or none. Its errors are those of [outbox.Sink].
func (s *sink) write(ctx context.Context, wait time.Duration, parts ...part) error {
	ctx, cancel := context.WithTimeout(ctx, 2*writeTimeout)
	defer cancel()
	var messages []store.Outgoing
	var steps []rounds.Step
	for _, one := range parts {
		messages, steps = append(messages, one.messages...), append(steps, one.step)
	}
	trip := streams.NewTrip(writeSettings, fmt.Sprint(wait.Milliseconds()))
	var before, after []rounds.Statement
	if s.books != nil {
		before, after = s.books.Around(steps)
	}
	for _, one := range before {
		trip.Queue(one.SQL, one.Args...)
	}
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
	for _, one := range after {
		trip.Queue(one.SQL, one.Args...)
	}
	err := streams.Commit(ctx, s.config.Pool, trip)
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
	case refusal.Code == "42704" && strings.Contains(refusal.Message, rounds.Overtaken):
		return outbox.ErrFenced
	case strings.HasPrefix(refusal.Code, "22"): // its text may quote the payload
		return dedup.Permanent(fmt.Errorf("payload or ID does not fit its column (SQLSTATE %s); a column of type json takes only JSON", refusal.Code))
	case strings.HasPrefix(refusal.Code, "23"), strings.HasPrefix(refusal.Code, "P0"), strings.HasPrefix(refusal.Code, "54"): // a constraint, a trigger, a limit
		return err
	case strings.HasPrefix(refusal.Code, "42"), refusal.Code == "3F000", refusal.Code == "55P03": // no table, grant or schema; a lock
		return fmt.Errorf("%w: %w", outbox.ErrTopicOutage, err)
	}
	return fmt.Errorf("%w: %w", outbox.ErrOutage, err)
}

// isRolledBack reports whether an error of write proves that nothing has committed. A FATAL one may follow the COMMIT.
func isRolledBack(err error) bool {
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	return err != nil && !errors.Is(err, outbox.ErrOutage) || refused && refusal.SeverityUnlocalized == "ERROR"
}
