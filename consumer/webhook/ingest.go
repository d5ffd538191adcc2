package webhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// retryAfter is the Retry-After of a 503: long enough for a database failover, without delaying the event much.
// Most senders follow their own schedule.
const retryAfter = 10 * time.Second

// answer is the response to the sender.
type answer struct {
	status int
	header http.Header
	body   string
	isJSON bool
	// reason is for the log.
	reason error
}

// refusal is the answer to a request that is not verified, or to a challenge that is not echoed.
func refusal(err error) answer {
	switch {
	case errors.Is(err, ErrSignature):
		return answer{status: http.StatusUnauthorized, reason: err}
	case errors.Is(err, errChallenge):
		return answer{status: http.StatusBadRequest, reason: err}
	}
	return answer{status: http.StatusServiceUnavailable, reason: err}
}

// ServeHTTP verifies a request, stores its events and responds. The package documentation lists the statuses.
//
// During a database outage, requests wait while one of them probes the database. They succeed if the outage is at
// least 0.2 s shorter than [Config.Timeout]. A request exceeds that timeout only during COMMIT, which may take the
// store's EndTimeout.
//
// In a list of 16 or more events, the events that are already stored are looked up together, and don't count as
// duplicates.
func (i *Ingest) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), i.config.Timeout)
	defer cancel()
	said := i.receive(ctx, w, r)
	header := w.Header()
	for name, values := range said.header {
		header[http.CanonicalHeaderKey(name)] = values
	}
	switch {
	case said.status == http.StatusServiceUnavailable:
		header.Set("Retry-After", strconv.Itoa(int(retryAfter.Seconds())))
	case said.status == http.StatusMethodNotAllowed, r.Method == http.MethodOptions:
		header.Set("Allow", strings.Join(i.config.Sender.Challenge.allowed(), ", "))
	}
	i.log(ctx, said)
	if said.body != "" {
		media := "text/plain; charset=utf-8"
		if said.isJSON {
			media = "application/json"
		}
		header.Set("Content-Type", media)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Cache-Control", "no-store")
	}
	w.WriteHeader(said.status)
	_, _ = io.WriteString(w, said.body) // a sender that has gone will try again
	i.tell(ctx, said.status)
}

// log logs why a request was refused. Invalid requests that any client can send, without a signature, are Info,
// unless they cost a call to the sender.
func (i *Ingest) log(ctx context.Context, said answer) {
	level, text := slog.LevelInfo, "webhook is refused"
	switch {
	case said.reason == nil, errors.Is(said.reason, consumer.ErrBusy): // the same event, twice at once
		return
	case errors.Is(said.reason, store.ErrUnavailable): // the consumer reports it
		return
	case said.status == http.StatusServiceUnavailable:
		level, text = slog.LevelWarn, "webhook is not stored, and its sender is asked to try again"
	case said.status == http.StatusBadRequest && !errors.Is(said.reason, errChallenge), errors.Is(said.reason, store.ErrMessage),
		errors.Is(said.reason, errTooMuch), errors.Is(said.reason, errNoPayment):
		level = slog.LevelWarn
	}
	kind := level.String() + strconv.Itoa(said.status) // so that unsigned requests cannot suppress a warning
	i.tally.Log(ctx, i.config.Logger, level, kind, text, "webhook", i.config.Name, "status", said.status, "reason", said.reason)
}

func (i *Ingest) receive(ctx context.Context, w http.ResponseWriter, r *http.Request) answer {
	sender := i.config.Sender
	if !slices.Contains(sender.Challenge.allowed(), r.Method) {
		return answer{status: http.StatusMethodNotAllowed}
	}
	// Without a deadline, any client could hold a connection with a body that never ends.
	until, _ := ctx.Deadline()
	_ = http.NewResponseController(w).SetReadDeadline(until) // if unsupported, the server's ReadTimeout applies
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, i.config.MaxBodyBytes))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return answer{status: http.StatusRequestEntityTooLarge, reason: fmt.Errorf("body has more than %d bytes: raise MaxBodyBytes", i.config.MaxBodyBytes)}
	} else if err != nil { // it did not arrive whole
		return answer{status: http.StatusServiceUnavailable, reason: err}
	}
	request := &Request{Header: r.Header, Query: r.URL.RawQuery, Body: body, At: i.config.Now(), most: i.mostEvents(body)}
	if said, is := sender.Challenge.answer(ctx, r.Method, request); is {
		return said
	}
	if err := sender.Signature.Verify(ctx, request); err != nil {
		return refusal(err)
	}
	if sender.Handshake != nil {
		text, handled, err := sender.Handshake(ctx, request)
		switch {
		case errors.Is(err, errChallenge):
			return refusal(err)
		case err != nil:
			return answer{status: http.StatusServiceUnavailable, reason: err}
		case handled:
			return answer{status: http.StatusOK, body: text, isJSON: sender.HandshakeJSON}
		}
	}
	return i.take(ctx, request)
}

// take stores as many events as it can, and refuses the request unless all are stored.
func (i *Ingest) take(ctx context.Context, r *Request) answer {
	if hurry := i.config.Sender.hurry; hurry != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cmp.Or(hurry(r), i.config.Timeout))
		defer cancel()
	}
	events, unread := i.config.Sender.Events.Read(r)
	if err := r.checkLabels(events); err != nil {
		unread = err
	}
	if errors.Is(unread, errTooMuch) {
		return answer{status: http.StatusRequestEntityTooLarge, reason: errors.Join(unread, i.keepRequest(ctx, r, unread))}
	}
	entries, unusable := i.entries(events)
	tooLarge, err := i.storeAll(ctx, entries)
	switch refused := errors.Join(unread, unusable); {
	case err != nil:
		return answer{status: http.StatusServiceUnavailable, reason: err}
	case dedup.ClassOf(unread) == dedup.ClassInfrastructure:
		return answer{status: http.StatusServiceUnavailable, reason: unread}
	case errors.Is(unread, errForged) && unusable == nil:
		return answer{status: http.StatusBadRequest, reason: unread}
	case refused != nil:
		return answer{status: http.StatusBadRequest, reason: errors.Join(refused, i.keepRequest(ctx, r, refused))}
	case tooLarge != nil:
		return answer{status: http.StatusRequestEntityTooLarge, reason: tooLarge}
	}
	return answer{status: http.StatusOK, body: i.config.Sender.Accepted}
}

// Answered describes how a request was answered, for metrics. It holds no data from the request.
type Answered struct {
	// Webhook is the name of the endpoint, Sender that of the sender.
	Webhook, Sender string
	// Status is the status code.
	Status int
}

// tell calls OnAnswer. A panic in the hook must not affect the response.
func (i *Ingest) tell(ctx context.Context, status int) {
	defer func() {
		if recover() != nil {
			i.tally.Log(ctx, i.config.Logger, slog.LevelError, "OnAnswer", "OnAnswer panicked", "webhook", i.config.Name)
		}
	}()
	i.config.OnAnswer(ctx, Answered{Webhook: i.config.Name, Sender: i.config.Sender.Name, Status: status})
}
