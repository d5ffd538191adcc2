package hygiene_test

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// Without this the other test could pass since it sees nothing.
func TestWitness_FindsEachLeakThatIsPlanted(t *testing.T) {
	t.Parallel()
	s := open(t)
	log, tracer := s.Logger(), s.tracer.Tracer("leaky")
	span := func(leak func(trace.Span)) {
		_, span := tracer.Start(t.Context(), "span")
		leak(span)
		span.End()
	}
	say := func(format string, args ...any) { _ = s.Error("error", fmt.Errorf(format, args...)) }
	ways := map[string]func(secret string){
		"in an attribute of a log":        func(secret string) { log.Debug("claimed", "key", secret) },
		"in a message in a log":           func(secret string) { log.Info("failed", "message", message.NewMessage("1", []byte(secret))) },
		"in an error in a log":            func(secret string) { log.Error("failed", "error", errors.New(secret)) },
		"in Watermill's log":              func(secret string) { s.Watermill().Trace("received", watermill.LogFields{"payload": secret}) },
		"in an error":                     func(secret string) { say("key %s is taken", secret) },
		"in an error, quoted":             func(secret string) { say("key %q is taken", secret) },
		"in an error, as bytes":           func(secret string) { say("payload %v is bad", []byte(secret)) },
		"in an error, as Go writes bytes": func(secret string) { say("payload %#v is bad", []byte(secret)) },
		"in an error, in hex":             func(secret string) { say("payload %x is bad", secret) },
		"in an error, in hex of a dump":   func(secret string) { say("payload\n%s", hex.EncodeToString([]byte("{"+secret+"}"))) },
		"in an error, in Base64": func(secret string) {
			say("payload %s", base64.StdEncoding.EncodeToString([]byte(`{"a": "`+secret+`"}`)))
		},
		"in an error, in Base64 of URLs": func(secret string) { say("token %s", base64.RawURLEncoding.EncodeToString([]byte("a:"+secret))) },
		"in a URL":                       func(secret string) { say("get %s", (&url.URL{Path: "/" + secret + " ", RawQuery: "a"}).String()) },
		"in the database's details":      func(secret string) { say("%#v", &pgconn.PgError{Detail: "Key (id)=(" + secret + ") already exists."}) },
		"in a name of a span":            func(secret string) { span(func(span trace.Span) { span.SetName("process " + secret) }) },
		"in an attribute of a span": func(secret string) {
			span(func(span trace.Span) { span.SetAttributes(attribute.StringSlice("keys", []string{secret})) })
		},
		"in an event of a span": func(secret string) { span(func(span trace.Span) { span.RecordError(errors.New(secret)) }) },
		"in a status of a span": func(secret string) { span(func(span trace.Span) { span.SetStatus(codes.Error, secret) }) },
		"in a label": func(secret string) {
			counter := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "keys_total"}, []string{"key"})
			s.registry.MustRegister(counter)
			counter.WithLabelValues(secret).Inc()
		},
		"in an example of a metric": func(secret string) {
			histogram := prometheus.NewHistogram(prometheus.HistogramOpts{Name: "seconds"})
			s.registry.MustRegister(histogram)
			histogram.(prometheus.ExemplarObserver).ObserveWithExemplar(1, prometheus.Labels{"key": secret})
		},
	}
	for name, leak := range ways {
		leak(s.Secret(name))
	}
	bytes := []byte("\x00\x01\x02\x03 what is no text \xff")
	s.Hide("kept", []byte(s.Secret("kept")+"."))
	s.Hide("of bytes", bytes)
	ways["of bytes"] = nil
	say("%X", bytes)

	s.measure(t)
	found := make(map[string]string)
	for _, leak := range s.Leaks() {
		found[leak.Kind] = leak.Where
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(ways)), slices.Collect(maps.Keys(found)))
}
