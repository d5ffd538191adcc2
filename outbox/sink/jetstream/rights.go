package jetstream

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/headers"
)

// rights watches for publish permission violations. The server reports them on the connection, not as a
// reply to the request (nats-server, server/client.go, pubPermissionViolation).
type rights struct {
	conn    *natsgo.Conn
	mu      sync.Mutex // guards the rest
	waiting map[*denial]bool
	deaf    error  // no answer can come: the inbox is forbidden
	since   uint64 // the reconnect count to which deaf applies
}

// denial is a listener for permission violations.
type denial struct {
	concerns func(subject string) bool
	tell     func(error)
}

// hearRights installs an error handler on conn, which then calls the previous one.
func hearRights(conn *natsgo.Conn) *rights {
	r := &rights{conn: conn, waiting: make(map[*denial]bool)}
	next := conn.ErrorHandler()
	conn.SetErrorHandler(func(conn *natsgo.Conn, subscription *natsgo.Subscription, err error) {
		r.hear(err)
		if next != nil {
			next(conn, subscription, err)
		}
	})
	return r
}

func (r *rights) hear(err error) {
	subject, inbox := forbidden(err), r.isInbox(err)
	if subject == "" && !inbox {
		return
	}
	r.mu.Lock()
	if inbox {
		r.deaf, r.since = err, r.conn.Stats().Reconnects
	}
	var denied []*denial
	for one := range r.waiting {
		if inbox || one.concerns(subject) {
			denied = append(denied, one)
		}
	}
	r.mu.Unlock()
	for _, one := range denied {
		one.tell(err)
	}
}

// listen calls tell, possibly more than once, when a subject that matches concerns is forbidden.
func (r *rights) listen(concerns func(subject string) bool, tell func(error)) (stop func()) {
	one := &denial{concerns, tell}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting[one] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, one)
	}
}

// isInbox reports whether err forbids subscribing to the reply inbox.
func (r *rights) isInbox(err error) bool {
	inbox := r.conn.NewInbox()
	return errors.Is(err, natsgo.ErrPermissionViolation) && strings.Contains(err.Error(), `for Subscription to "`+inbox[:strings.LastIndex(inbox, ".")+1])
}

// deafness returns the reason why this connection can't receive replies, or nil.
func (r *rights) deafness() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.deaf != nil && r.since != r.conn.Stats().Reconnects {
		r.deaf = nil
	}
	return r.deaf
}

// ask runs a JetStream API request. If a subject containing all of parts is forbidden, no reply will
// come, so ask cancels the request and returns an error that names the subject.
func (r *rights) ask(ctx context.Context, request func(context.Context) error, parts ...string) error {
	if err := r.deafness(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer r.listen(func(subject string) bool {
		for _, one := range parts {
			if !strings.Contains(subject+".", "."+one+".") {
				return false
			}
		}
		return true
	}, cancel)()
	err := request(ctx)
	if denied := context.Cause(ctx); err != nil && errors.Is(denied, natsgo.ErrPermissionViolation) {
		return denied
	}
	return err
}

// probe is the last token of the subjects used to test permissions. No such consumer exists and the
// requests are empty, so they have no effect.
const probe = "oncebox-asks"

// lackingFor returns an error naming the missing permissions to read a stream's tail, or nil.
func (s *Sink) lackingFor(ctx context.Context, stream string, retention jetstream.RetentionPolicy) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // a denial comes at once, and a cluster does not answer all
	defer cancel()
	needs := []string{"CONSUMER.CREATE." + stream + "." + probe, "CONSUMER.INFO." + stream + "." + probe, "CONSUMER.MSG.NEXT." + stream + "." + probe}
	if retention != jetstream.LimitsPolicy { // see readerOf
		needs = []string{"STREAM.MSG.GET." + stream}
	}
	lacks := make([]error, len(needs))
	var asking sync.WaitGroup
	for i, subject := range needs {
		asking.Go(func() {
			err := s.rights.ask(ctx, func(ctx context.Context) error {
				_, err := s.js.Conn().RequestWithContext(ctx, s.api()+subject, nil)
				return err
			}, subject)
			if errors.Is(err, natsgo.ErrPermissionViolation) {
				lacks[i] = err
			}
		})
	}
	asking.Wait()
	return errors.Join(lacks...)
}

// api returns the subject prefix of the JetStream API.
func (s *Sink) api() string {
	options := s.js.Options()
	return headers.NATSAPI(options.Domain, options.APIPrefix)
}

// forbidden returns the subject of a publish permission violation, or "" for other errors.
func forbidden(err error) string {
	if !errors.Is(err, natsgo.ErrPermissionViolation) {
		return ""
	}
	_, quoted, _ := strings.Cut(err.Error(), "Permissions Violation for Publish to ")
	subject, err := strconv.Unquote(quoted)
	if err != nil {
		return ""
	}
	return subject
}
