package oncebox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/jobs"
)

// Job adds a function that runs on a schedule, once for each time, in one of the processes that have it. For a function that
// only writes, see [AddJob].
func (s *Service[Tx]) Job(config jobs.Config) {
	s.add(func() error {
		config.Logger, config.Tracer = cmp.Or(config.Logger, s.config.Logger), cmp.Or(config.Tracer, s.config.Tracer)
		config.OnEvent = both(s.monitor.consumer, config.OnEvent)
		s.others = append(s.others, part{config.Name, "schedule"})
		job, err := jobs.New(s.db.store, config)
		if err == nil {
			s.workers = append(s.workers, job.Run)
		}
		return mistake.Within(fmt.Sprintf("job %q", config.Name), reasons(err))
	})
}

// AddJob adds a job that only writes. Each run is one transaction: the writes in tx, and what run passes to [Publish], commit once
// for each scheduled time at. It needs no recovery path, and its outcome is never unknown. run must not end tx or call other services;
// see [Service.Job]. Leave Do and Recovery of config unset. A run may take an hour, or as long as the store lets a transaction last.
func AddJob[Tx any](s *Service[Tx], config jobs.Config, run func(ctx context.Context, tx Tx, at time.Time) error) {
	if config.Do != nil || run == nil {
		s.add(func() error {
			return fmt.Errorf("job %q: AddJob takes the job's function as its last argument, and no Do", config.Name)
		})
		return
	}
	config.Transactional, config.Do = true, func(ctx context.Context, at time.Time) error {
		return s.inTx(ctx, func(tx Tx) error { return run(ctx, tx, at) })
	}
	s.Job(config)
}

// Webhook returns an endpoint that verifies a sender's requests, and publishes each of its events once to config.Topic.
// A handler gets an event by the name that the sender gives its type. Unless its type has a key, its key is the ID of the event.
// Serve it with [Service.Serve].
func (s *Service[Tx]) Webhook(config webhook.Config) http.Handler {
	var endpoint http.Handler = http.HandlerFunc(misconfigured)
	s.add(func() error {
		config.Logger, config.Tracer = cmp.Or(config.Logger, s.config.Logger), cmp.Or(config.Tracer, s.config.Tracer)
		config.OnEvent, config.OnAnswer = both(s.monitor.ofConsumer(config.Name), config.OnEvent), both(s.monitor.webhook, config.OnAnswer)
		s.others, s.webhookTopics = append(s.others, part{config.Name, "webhook"}), append(s.webhookTopics, config.Topic)
		st, can := s.db.store.(webhook.Store)
		if !can {
			return mistake.Within(fmt.Sprintf("webhook %q", config.Name), lack{errNoOutbox.what, "an event commits with its claim, so use a store that has one"})
		}
		ingest, err := webhook.New(st, config)
		if err == nil {
			endpoint = ingest
			if s.monitor.webhook != nil { // OnAnswer wraps the hook of the metrics, which New then does not greet
				s.monitor.webhook(context.Background(), webhook.Answered{Webhook: config.Name, Sender: config.Sender.Name})
			}
		}
		return mistake.Within(fmt.Sprintf("webhook %q", config.Name), reasons(err))
	})
	return endpoint
}

// Endpoint returns an HTTP endpoint whose requests take effect once for each Idempotency-Key. The key, the writes in tx, what
// handle passes to [Publish] with the request's context, and its answer commit together, and only then is the answer sent.
//
// A 4xx is stored without the writes. A 5xx, a panic or a crash rolls all back, and the retry runs again; so does the request
// itself after a conflict. handle must not end tx or call other services; see [Service.Guard]. It needs Postgres or MongoDB, and
// a config as for [httpguard.NewTransactional]. Serve it with [Service.Serve].
func (s *Service[Tx]) Endpoint(config httpguard.Config, handle func(w http.ResponseWriter, r *http.Request, tx Tx)) http.Handler {
	return s.addGuard("endpoint", httpguard.NewTransactional, config, handle == nil, func(w http.ResponseWriter, r *http.Request) {
		tx, err := s.txFrom(r.Context())
		if err != nil {
			misconfigured(w, r)
			return
		}
		handle(w, r, tx)
	})
}

// Guard is like [Service.Endpoint], for a handler that calls other services. next runs under a lease, with no transaction
// open, and config needs a Recovery.
func (s *Service[Tx]) Guard(config httpguard.Config, next http.Handler) http.Handler {
	return s.addGuard("guard", httpguard.New, config, next == nil, func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(w, r) })
}

func (s *Service[Tx]) addGuard(what string, open func(consumer.LeasedStore, httpguard.Config) (*httpguard.Guard, error),
	config httpguard.Config, missing bool, next http.HandlerFunc,
) http.Handler {
	var guarded http.Handler = http.HandlerFunc(misconfigured)
	s.add(func() error {
		config.Logger, config.Tracer = cmp.Or(config.Logger, s.config.Logger), cmp.Or(config.Tracer, s.config.Tracer)
		config.OnEvent, config.OnAnswer = both(s.monitor.ofConsumer(config.Name), config.OnEvent), both(s.monitor.request, config.OnAnswer)
		s.others = append(s.others, part{config.Name, "http"})
		guard, err := open(s.db.store, config)
		if err = reasons(err); missing {
			err = errors.Join(err, errors.New("its handler is nil"))
		}
		if err == nil {
			guarded = s.scoped(guard.Handler(next))
		}
		return mistake.Within(fmt.Sprintf("%s %q", what, config.Name), err)
	})
	return guarded
}

func misconfigured(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, http.StatusText(http.StatusServiceUnavailable), http.StatusServiceUnavailable)
}

// scoped lets next use Publish.
func (c *core) scoped(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		inner := r.WithContext(scope{of: c}.in(r.Context()))
		next.ServeHTTP(w, inner)
		r.MultipartForm = inner.MultipartForm // the server removes its temporary files
	})
}

// Serve makes Run serve plain HTTP at an address such as "localhost:8000". A client is cut off if it sends nothing of a body, or takes
// nothing of an answer, for 30 s. The body for an endpoint, a guard or a webhook must also come at 500 bytes a second. At shutdown,
// requests get 10 s to end before the relay stops. For TLS or other settings, run a server of your own with [Service.Go].
func (s *Service[Tx]) Serve(address string, handler http.Handler) {
	s.add(func() error {
		if address == "" || handler == nil {
			return errors.New("Serve: needs an address and a handler")
		}
		s.servers = append(s.servers, server{address, s.scoped(handler)})
		return nil
	})
}

// Go makes Run call work on a goroutine of its own, once the tables exist. work must return when its context ends; the
// relay stops after that. An error stops the service, and Run returns it.
func (s *Service[Tx]) Go(work func(ctx context.Context) error) {
	s.add(func() error {
		if work == nil {
			return errors.New("Go: its function is nil")
		}
		s.workers = append(s.workers, work)
		return nil
	})
}
