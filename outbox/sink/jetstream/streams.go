package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/outbox"
)

// takers caches which stream stores each subject.
type takers struct {
	mu     sync.Mutex        // guards the rest
	byName map[string]*taker // only streams that can be published to
	// bySubject has the streams that take subjects which they don't list: the account maps or imports those.
	bySubject map[string]string
	unlisted  map[string]bool // the first parts of such subjects
	told      map[string]bool // what was logged
}

// taker is a stream that takes a subject.
type taker struct {
	name     string
	subjects []string // that it lists
	interest bool     // it has interest retention
	lacks    error    // missing permissions that a late takeover needs

	mu      sync.Mutex // guards the rest
	readers readers
	asked   time.Time // when readers was fetched
}

func newTakers() *takers {
	return &takers{byName: make(map[string]*taker), bySubject: make(map[string]string), unlisted: make(map[string]bool), told: make(map[string]bool)}
}

// of returns the stream that takes a subject; nil when that is not known.
func (t *takers) of(subject string) *taker {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.find(subject)
}

func (t *takers) find(subject string) *taker {
	if one := t.byName[t.bySubject[subject]]; one != nil {
		return one
	}
	for _, one := range t.byName {
		if one.lists(subject) {
			return one
		}
	}
	return nil
}

// forget drops a subject's stream from the cache: it may have been changed or recreated.
func (t *takers) forget(subject string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if one := t.find(subject); one != nil {
		delete(t.byName, one.name)
	}
	delete(t.unlisted, firstOf(subject))
}

// forgetAll drops all streams from the cache.
func (t *takers) forgetAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.byName)
	clear(t.bySubject)
	clear(t.unlisted)
}

// note remembers a stream, and that it takes a subject.
func (t *takers) note(subject string, one *taker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.byName[one.name] = one
	if !one.lists(subject) {
		if len(t.bySubject) >= mostUnlisted {
			clear(t.bySubject)
		}
		t.bySubject[subject] = one.name
		t.unlisted[firstOf(subject)] = true
	}
}

// mostUnlisted bounds what is remembered: there may be a subject for each order.
const mostUnlisted = 10_000

// isUnlisted reports whether a subject is probably listed by no stream, so that a lookup takes several requests.
func (t *takers) isUnlisted(subject string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unlisted[firstOf(subject)]
}

func firstOf(subject string) string {
	first, _, _ := strings.Cut(subject, ".")
	return first
}

// first reports whether a text was not logged before.
func (t *takers) first(text string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.told[text]
	t.told[text] = true
	return !before
}

// untell lets one-time checks and warnings run again.
func (t *takers) untell() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.told)
}

func (t *taker) lists(subject string) bool {
	return slices.ContainsFunc(t.subjects, func(one string) bool { return matches(one, subject) })
}

// matches reports whether a subject is one of those that a pattern with wildcards stands for.
func matches(pattern, subject string) bool {
	for {
		part, patterns, more := strings.Cut(pattern, ".")
		token, rest, left := strings.Cut(subject, ".")
		switch {
		case part == ">":
			return true
		case part != "*" && part != token, more != left:
			return false
		case !more:
			return true
		}
		pattern, subject = patterns, rest
	}
}

// meet finds the streams of a page's topics. If a topic can't be published to, it puts the reason in closed; a
// topic without a stream is left for the server to refuse. doubtful means that messages may already be published.
func (s *Sink) meet(ctx context.Context, page outbox.Page, doubtful bool, closed map[string]error) map[string]*taker {
	found, began := make(map[string]*taker), time.Now()
	var away error // JetStream's API, for all topics
	for _, message := range page.Messages {
		topic := message.Topic
		if _, seen := found[topic]; seen || closed[topic] != nil {
			continue
		}
		subject := s.config.Subject(topic)
		found[topic] = nil
		if subjectFault(subject) != nil {
			continue
		}
		one := s.takers.of(subject)
		if one == nil && !doubtful && s.takers.isUnlisted(subject) {
			continue
		}
		if one == nil {
			err := away
			if err == nil {
				one, err = s.ask(ctx, subject, s.message(page, message, origin(page.Origin, page.Bucket)))
			}
			if errors.Is(err, outbox.ErrOutage) {
				away = err
			}
			if err != nil {
				closed[topic] = err
				continue
			}
		}
		if found[topic] = one; one == nil || !one.interest {
			continue
		}
		if err := s.wanted(ctx, one, subject, began); err != nil {
			closed[topic] = err
		}
	}
	return found
}

// ask looks up a subject's stream, and returns nil if there is none. message, if not nil, is used for nameBy.
func (s *Sink) ask(ctx context.Context, subject string, message *natsgo.Msg) (*taker, error) {
	name, err := s.streamOf(ctx, subject)
	if err != nil {
		return nil, fmt.Errorf("%w: look for stream: %w", outbox.ErrOutage, err)
	}
	if name == "" && message != nil {
		name = s.nameBy(ctx, message)
	}
	if name == "" {
		return nil, nil
	}
	one, err := s.open(ctx, name)
	if err != nil {
		return nil, err
	}
	s.takers.note(subject, one)
	return one, nil
}

// open reads a stream's configuration. It rejects a stream that would never confirm a message, or could store one twice.
func (s *Sink) open(ctx context.Context, name string) (*taker, error) {
	one := &taker{name: name}
	stream, err := s.openStream(ctx, name)
	switch {
	case isElsewhere(err):
		s.warn("the stream is another account's, and its end can't be read: what a relay finds unsaved after its duplicate window is published twice", "stream", name)
		return one, nil
	case isAny(err, natsgo.ErrPermissionViolation, natsgo.ErrNoResponders): // an imported API may be incomplete
		one.lacks = err
	case err != nil:
		return nil, fmt.Errorf("%w: look at stream %s: %w", s.outage(ctx), name, err)
	default:
		config := stream.CachedInfo().Config
		if config.NoAck {
			return nil, fmt.Errorf("%w: stream %s has NoAck, so that it confirms nothing: turn that off", outbox.ErrTopicOutage, name)
		}
		if config.Duplicates == 0 {
			return nil, fmt.Errorf("%w: stream %s has no duplicate window, so that it could store a message twice: set its Duplicates", outbox.ErrTopicOutage, name)
		}
		one.subjects, one.interest = config.Subjects, config.Retention == jetstream.InterestPolicy
		if s.takers.first("rights to " + name) {
			one.lacks = s.lackingFor(ctx, name, config.Retention)
		}
	}
	if one.lacks != nil {
		s.warn("the relay can't read the end of the stream: when it takes over late, or after an outage, the stream's messages wait", "stream", name, "error", one.lacks)
	}
	return one, nil
}

// nameBy finds the stream of a subject that the account maps or imports, which the API can't look up.
// It publishes message with a wrong expected stream, so the stream refuses it and reveals its name.
func (s *Sink) nameBy(ctx context.Context, message *natsgo.Msg) string {
	message.Header.Set(jetstream.ExpectedStreamHeader, "*")
	name := make(chan string, 1)
	s.async.publish(message, func(at stored, _ error) { name <- at.stream })
	select {
	case name := <-name:
		return name
	case <-ctx.Done():
		return ""
	}
}

// readers describes the consumers of an interest stream, which confirms even the messages that it drops.
type readers struct {
	filters []string
	err     error
}

// keepReaders is how long a stream's consumers are cached.
const keepReaders = time.Second

// wanted returns an error if a stream would drop a subject's messages. It fetches the stream's
// consumers, unless the cached ones are newer than since, or are recent and match the subject.
func (s *Sink) wanted(ctx context.Context, one *taker, subject string, since time.Time) error {
	one.mu.Lock()
	known, asked := one.readers, one.asked
	one.mu.Unlock()
	if err := known.want(one, subject); asked.After(since) || err == nil && time.Since(asked) < keepReaders {
		return err
	}
	asked = time.Now()
	known = s.readersOf(ctx, one.name)
	one.mu.Lock()
	one.readers, one.asked = known, asked
	one.mu.Unlock()
	return known.want(one, subject)
}

func (s *Sink) readersOf(ctx context.Context, name string) (all readers) {
	ctx, cancel := context.WithTimeout(ctx, s.config.PublishTimeout)
	defer cancel()
	all.err = s.rights.ask(ctx, func(ctx context.Context) error {
		stream, err := s.js.Stream(ctx, name)
		if err != nil {
			return err
		}
		list := stream.ListConsumers(ctx)
		for one := range list.Info() {
			filters := one.Config.FilterSubjects
			if len(filters) == 0 {
				filters = []string{cmp.Or(one.Config.FilterSubject, ">")}
			}
			all.filters = append(all.filters, filters...)
		}
		return list.Err()
	}, "API", name)
	return all
}

// want returns an error if a stream would drop a subject's messages.
func (r readers) want(one *taker, subject string) error {
	switch {
	case r.err != nil:
		return fmt.Errorf("%w: look for consumers of stream %s, which keeps only what one is there for: %w", outbox.ErrTopicOutage, one.name, r.err)
	case slices.ContainsFunc(r.filters, func(filter string) bool { return matches(filter, subject) }),
		len(r.filters) > 0 && !one.lists(subject): // it is mapped to another
		return nil
	}
	return fmt.Errorf("%w: stream %s keeps only what a consumer is there for, and has none for the subject: make the consumer", outbox.ErrTopicOutage, one.name)
}

// warn logs something once.
func (s *Sink) warn(text string, facts ...any) {
	if s.takers.first(text + fmt.Sprint(facts...)) {
		cmp.Or(s.config.Logger, slog.Default()).Warn("outbox: "+text, facts...)
	}
}

// streamOf asks the API for the stream of a subject; it is empty when there is none.
func (s *Sink) streamOf(ctx context.Context, subject string) (name string, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.PublishTimeout)
	defer cancel()
	err = s.rights.ask(ctx, func(ctx context.Context) error {
		name, err = s.js.StreamNameBySubject(ctx, subject)
		return err
	}, "STREAM", "NAMES")
	if isElsewhere(err) || errors.Is(err, jetstream.ErrInvalidSubject) { // the client won't ask for "a>b", which a stream takes
		return "", nil
	}
	return name, err
}

func (s *Sink) openStream(ctx context.Context, name string) (stream jetstream.Stream, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.PublishTimeout)
	defer cancel()
	err = s.rights.ask(ctx, func(ctx context.Context) error {
		stream, err = s.js.Stream(ctx, name)
		return err
	}, "STREAM", "INFO", name)
	return stream, err
}

// isElsewhere reports whether the account has no such stream.
func isElsewhere(err error) bool {
	return errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount)
}

// Check returns an error if messages of these topics could not be published, now or after a late takeover. It finds
// missing streams, streams that confirm nothing or would drop the messages, and missing permissions, which it names by
// subject. Calling it at startup is optional: the relay runs the same checks on a stream's first message.
//
// Check does not test the permission to publish to a topic, and does not find the stream of a subject that the account
// maps or imports. If the server does not answer, it returns after a few seconds per topic, or when ctx ends.
func (s *Sink) Check(ctx context.Context, topics ...string) error {
	var wrong []error
	for _, topic := range topics {
		if err := s.check(ctx, topic); err != nil {
			wrong = append(wrong, fmt.Errorf("topic %q: %w", topic, err))
		}
	}
	return errors.Join(wrong...)
}

func (s *Sink) check(ctx context.Context, topic string) error {
	subject := s.config.Subject(topic)
	if err := subjectFault(subject); err != nil {
		return err
	}
	s.takers.forget(subject)
	s.takers.untell()
	one, err := s.ask(ctx, subject, nil)
	switch {
	case err != nil:
		return err
	case one == nil:
		return errNoStream
	case one.interest:
		err = s.wanted(ctx, one, subject, time.Now())
	}
	return errors.Join(one.lacks, err)
}
