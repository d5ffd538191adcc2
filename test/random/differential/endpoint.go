package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
)

// endpointForm runs the handler in a transactional endpoint. Its client is a leased consumer, which sends each request twice,
// and counts the failures. A status does not tell whose fault a failure was, so the form has no faults; see test/http/endpoints.
func endpointForm(name string) *option {
	form := formed("leased", 6, 0, disturbs|acksEarly|isInside|needsMessage, form{routes: billing, add: func(s *service) error {
		guard, err := httpguard.NewTransactional(s.store, httpguard.Config{
			Name: "door", Scope: httpguard.Everyone, PredictableKeys: true, HandlerTimeout: s.config("").HandlerTimeout, Logger: slog.New(slog.DiscardHandler),
		})
		s.addHandler("billing", func(msg *message.Message) ([]*message.Message, error) {
			if err := s.post(guard, msg); err != nil {
				return nil, err
			}
			return nil, s.post(guard, msg)
		}).AddMiddleware(s.leased("billing").Middleware)
		return err
	}})
	form.name = name // to the options of lanes and deferral, it is the leased form
	return form
}

func (s *service) post(guard *httpguard.Guard, msg *message.Message) error {
	key, err := s.config("").Key.Key(msg)
	if err != nil {
		return err
	}
	request, answer := httptest.NewRequestWithContext(msg.Context(), http.MethodPost, "/", nil), httptest.NewRecorder()
	request.Header.Set(httpguard.DefaultHeader, key.Digest())
	guard.Handler(func(w http.ResponseWriter, r *http.Request) {
		own := msg.CopyWithContext()
		switch err = s.handleAndSend(r.Context(), "billing", own); {
		case err == nil && !own.Ack(): // a step has nacked it
			w.WriteHeader(http.StatusInternalServerError)
		case err == nil:
			w.WriteHeader(http.StatusCreated)
		case dedup.ClassOf(err) == dedup.ClassPermanent:
			w.WriteHeader(http.StatusUnprocessableEntity)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}).ServeHTTP(answer, request)
	failure := dedup.NoEffect(fmt.Errorf("status %d: %s", answer.Code, cmp.Or(err, errors.New(answer.Body.String())).Error()))
	switch answer.Code {
	case http.StatusCreated:
		return nil
	case http.StatusServiceUnavailable:
		return dedup.NotNow(failure)
	case http.StatusInternalServerError:
		return failure
	}
	return dedup.Permanent(failure)
}
