package httpguard

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/roles"
)

// Defaults of [Config].
const (
	// DefaultHeader is the header of the IETF's draft, and of most payment providers.
	DefaultHeader = "Idempotency-Key"
	// defaultMaxBodyBytes is the size of the largest body that is compared as JSON without Fields.
	defaultMaxBodyBytes = dedup.MaxJSONBytes
)

// Config is the configuration of a [Guard].
type Config struct {
	// Name identifies the guarded endpoints and is part of every key's identity, so it must be stable: after a
	// rename, every key is new. At most 128 bytes. Required.
	Name string
	// Scope returns the authenticated caller: a user, an account or a tenant. Keys are unique within a scope, and
	// responses are replayed only within it, so a client must not be able to choose it. An error refuses the
	// request, with or without a key: with status 403, or 503 if dedup.NotNow marks it.
	// It is not asked about a GET, HEAD or OPTIONS, so it does not replace authentication. Use
	// [Everyone] if keys have no owner. Required.
	Scope func(*http.Request) (string, error)
	// Recovery is the recovery path for a request whose outcome is unknown, because its process died or its handler
	// responded with 5xx. Required by [New]; [NewTransactional] refuses it.
	Recovery consumer.Recovery

	// Applies reports whether a request is guarded. Other requests pass through, so their handlers must have no
	// side effects. Defaults to POST and PATCH, and to every other unsafe method if the request has a key.
	Applies func(*http.Request) bool
	// Header is the request header that carries the key. Defaults to Idempotency-Key.
	//
	// The values abc, "abc" and "abc";v=1 are the same key.
	Header string
	// Optional lets requests without a key pass unprotected; under a lease, their handlers cannot use consumer.Settle.
	// A transactional guard gives them a transaction. By default they are refused.
	Optional bool
	// PredictableKeys accepts guessable keys, such as order numbers. Set it only for trusted clients. By default
	// such keys are refused; see [dedup.VetStrength].
	PredictableKeys bool

	// Fields are the fields of a JSON body that go into the fingerprint, along with the method, path, query and
	// media type. They must distinguish the requests of every guarded handler. A body that is unreadable or has
	// none of them is compared in full. Defaults to the whole body.
	//
	// The host, the order of query parameters and JSON members, the format of numbers and multipart boundaries are
	// ignored. JSON is compared byte for byte if it has more than 64 levels, a number of more than 400 digits, a repeated
	// member or invalid UTF-8.
	Fields []dedup.Field
	// Pepper prevents a reader of the store from testing guessed bodies against fingerprints; see [dedup.Schema].
	// Defaults to none.
	Pepper []byte
	// MaxBodyBytes limits the request body, which is read into memory. Outside of a service's Serve, only the server's ReadTimeout limits how long
	// reading takes. Defaults to 1 MiB. Fields apply at any size, and reading them can take 70 times the body's size in
	// memory. Without them, JSON above 1 MiB is compared byte for byte.
	MaxBodyBytes int64
	// KeyReusedStatus is the status for a key that was already used with a different request: 422, as in the IETF
	// draft, or 409. Defaults to 422.
	KeyReusedStatus int
	// NoEffect lists the status codes, 400 to 599, with which a handler reports that it had no effect. These
	// responses are not stored, and a retry with the same key runs the handler again. Other 4xx are final. Defaults
	// to 401, 403, 408, 409, 425 and 429.
	NoEffect []int
	// OmitHeaders lists response headers that are not stored, in addition to cookies, Authorization and other
	// credentials, Date and hop-by-hop headers. Case is ignored, and trailers count too. Defaults to none.
	OmitHeaders []string

	// Retention is how long keys and responses are kept. Expired applies to later retries. Defaults to 7 days.
	Retention time.Duration
	// Expired sets whether a key past its retention is refused or may be reused. Defaults to dedup.RejectExpired.
	Expired dedup.ExpiredPolicy
	// HandlerTimeout is the timeout of the handler's context, which a client's disconnect does not cancel. The
	// server's WriteTimeout must exceed it. In Observe mode the context ends with the request's instead.
	// Defaults to 30 s.
	HandlerTimeout time.Duration
	// Isolation is the level of the handler's transaction, or of the writes of consumer.Settle; see [consumer.Config]. Defaults to the database's.
	Isolation sql.IsolationLevel
	// Lease is how long retries must wait after a process has died. It is also the longest Retry-After for a retry
	// that arrives while the handler runs. Defaults to 30 s.
	Lease time.Duration
	// BusyHold is how long a request waits for the response to a concurrent one with the same key. It then gets
	// 409, which most retrying clients treat as final. The wait holds no store connection, and ends if the client
	// disconnects. Defaults to the longer of HandlerTimeout and Lease, plus 1 s. A negative value disables it.
	// On DynamoDB, a lease includes the store's SkewBuffer.
	BusyHold time.Duration
	// Answers configures which parts of a response are stored, for how long, and their encryption. A response
	// larger than its MaxBytes is sent as it is written. Defaults to the whole response, up to 1 MiB, unencrypted.
	Answers consumer.AnswerConfig
	// NewKeys is how many new keys a scope may use per minute. It does not apply to [Everyone]. Defaults to 100. A
	// negative value means no limit.
	//
	// Concurrent requests can exceed it. So can a transactional endpoint on Postgres, by less than a tenth for each further process.
	NewKeys int
	// WithholdKeys stores digests of scopes and keys instead of their text.
	WithholdKeys bool
	// OwnerBound binds a key to the scope that used it first; other scopes get 404 for it. By default each scope
	// has its own keys and learns nothing about those of others.
	//
	// With OwnerBound, trying a key reveals that it is taken. A transactional guard first waits for a running request with
	// the key.
	OwnerBound bool
	// Mode is dedup.Enforce or dedup.Observe. Observe never refuses or replays, and reports to OnEvent and Logger
	// what Enforce would have done. Defaults to Enforce.
	//
	// In Observe mode, consumer.Settle runs after the response, and closes the connection if it fails. A body is compared
	// only if its length is known and within MaxBodyBytes, and it does not come with Expect on HTTP/1.1.
	Mode dedup.Mode
	// Tracer creates the spans described at [consumer.Config], as children of the request's span. Defaults to none.
	Tracer trace.Tracer
	// OnEvent is called with the outcome of each request that has a key; see consumer.Config. A request that waits
	// for a lease is first reported as busy. Defaults to none.
	OnEvent func(context.Context, consumer.Event)
	// OnAnswer is called with how each request was answered, including requests without a valid key. It must return
	// quickly. A panic in it is recovered and logged. Defaults to none.
	OnAnswer func(context.Context, Answered)
	// Logger receives problems that neither the client nor the handler sees, each kind at most once a minute, and
	// the logs described at consumer.Config. Defaults to slog.Default at the time of logging;
	// slog.New(slog.DiscardHandler) disables logging.
	Logger *slog.Logger
}

// Everyone is the [Config.Scope] for endpoints whose keys have no owner. Any client that sends a key gets its
// stored response, so responses must contain nothing private.
func Everyone(*http.Request) (string, error) { return dedup.Global, nil }

func (c Config) withDefaults(st consumer.LeasedStore) Config {
	c.Header = cmp.Or(c.Header, DefaultHeader)
	if c.Applies == nil {
		c.Applies = func(r *http.Request) bool {
			return r.Method == http.MethodPost || r.Method == http.MethodPatch || !onlyReads(r) && len(r.Header.Values(c.Header)) > 0
		}
	}
	c.MaxBodyBytes = cmp.Or(c.MaxBodyBytes, defaultMaxBodyBytes)
	c.KeyReusedStatus = cmp.Or(c.KeyReusedStatus, http.StatusUnprocessableEntity)
	c.HandlerTimeout = cmp.Or(c.HandlerTimeout, defaults.HandlerTimeout)
	lease := cmp.Or(c.Lease, consumer.DefaultLease)
	lease += roles.Of(st).Bounds().Skew
	c.BusyHold = cmp.Or(c.BusyHold, max(c.HandlerTimeout, lease)+time.Second)
	if c.OnAnswer == nil {
		c.OnAnswer = func(context.Context, Answered) {}
	}
	if c.NoEffect == nil {
		c.NoEffect = []int{
			http.StatusUnauthorized, http.StatusForbidden, http.StatusRequestTimeout,
			http.StatusConflict, http.StatusTooEarly, http.StatusTooManyRequests,
		}
	}
	c.Logger = logs.Or(c.Logger)
	return c
}

// validate expects the defaults to be filled in. The leased consumer validates the fields that it shares.
func (c Config) validate() error {
	var wrong []error
	refuse := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if c.Scope == nil {
		refuse("Scope: missing; it says whose keys these are, or is Everyone")
	}
	wrong = append(wrong, newSchema(c.Pepper, requestFields...).Validate())
	if len(c.Fields) > 0 {
		wrong = append(wrong, newSchema(nil, c.Fields...).Validate())
	}
	if c.MaxBodyBytes < 0 || c.MaxBodyBytes > math.MaxInt32 {
		refuse("MaxBodyBytes: %d is not from 0 to 2 GiB", c.MaxBodyBytes)
	}
	if c.KeyReusedStatus != http.StatusUnprocessableEntity && c.KeyReusedStatus != http.StatusConflict {
		refuse("KeyReusedStatus: %d is neither 422 nor 409", c.KeyReusedStatus)
	}
	if slices.ContainsFunc(c.NoEffect, func(code int) bool { return code < 400 || code > 599 }) {
		refuse("NoEffect: a status is not from 400 to 599; others say that something has happened")
	}
	if c.Answers.Policy == consumer.KeepNothing {
		refuse("Answers.Policy: KeepNothing leaves no status to answer with; use KeepCode")
	}
	return errors.Join(wrong...)
}

// leased is the configuration of the consumer that keeps the records.
func (c Config) leased() consumer.LeasedConfig {
	return consumer.LeasedConfig{
		Config: consumer.Config{
			Name: c.Name, Key: consumer.NoMessages(), Expired: c.Expired,
			Retention: c.Retention, Isolation: c.Isolation, Mode: c.Mode, HandlerTimeout: c.HandlerTimeout,
			// The context that Do gets ends early, and must not stop the handler: its timeout does.
			ShutdownGrace: 2 * c.HandlerTimeout,
			BusyHold:      -1, // the guard does the waiting, since it sees the client disconnect
			Front:         "http", OnEvent: holdingReuse(c.OnEvent), Tracer: c.Tracer, Logger: c.Logger,
		},
		Recovery: c.Recovery, Lease: c.Lease, Answers: c.Answers,
		NewKeys: c.NewKeys, WithholdKeys: c.WithholdKeys, OwnerBound: c.OwnerBound,
	}
}
