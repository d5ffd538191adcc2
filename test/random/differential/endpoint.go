package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
)

// protocol is how an endpoint's handler says what a status would. begin may be nil.
type protocol struct {
	begin func(w http.ResponseWriter)
	end   func(w http.ResponseWriter, r *http.Request, status int)
	// read is given the status that the handler has meant, or 0 if it has not run.
	read func(answer *httptest.ResponseRecorder, meant int) int
}

var (
	plainHTTP = protocol{
		end:  func(w http.ResponseWriter, _ *http.Request, status int) { w.WriteHeader(status) },
		read: func(answer *httptest.ResponseRecorder, _ int) int { return answer.Code },
	}
	// lateHTTP has answered 201 before it works. After any later failure, its client is asked to try again.
	lateHTTP = protocol{
		begin: func(w http.ResponseWriter) { w.WriteHeader(http.StatusCreated) },
		end:   plainHTTP.end,
		read: func(answer *httptest.ResponseRecorder, meant int) int {
			if answer.Code == http.StatusInternalServerError && meant == http.StatusUnprocessableEntity {
				return meant
			}
			return answer.Code
		},
	}
	grpcCodes = map[int]string{http.StatusCreated: "0", http.StatusUnprocessableEntity: "3", http.StatusInternalServerError: "13"}
	grpc      = protocol{
		begin: func(w http.ResponseWriter) {
			w.Header().Set("Content-Type", "application/grpc")
			w.WriteHeader(http.StatusOK)
		},
		end: func(w http.ResponseWriter, _ *http.Request, status int) {
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", grpcCodes[status])
		},
		read: func(answer *httptest.ResponseRecorder, _ int) int {
			for status, code := range grpcCodes {
				if answer.Header().Get(http.TrailerPrefix+"Grpc-Status") == code {
					return status
				}
			}
			return answer.Code
		},
	}
	// ownProtocol has its status in the body.
	ownProtocol = protocol{
		end: func(w http.ResponseWriter, r *http.Request, status int) {
			if _, _ = fmt.Fprint(w, status); status != http.StatusCreated {
				httpguard.Fail(r.Context(), status)
			}
		},
		read: func(answer *httptest.ResponseRecorder, _ int) int {
			status, _ := strconv.Atoi(answer.Body.String())
			return cmp.Or(status, answer.Code)
		},
	}
)

// endpointForm runs the handler in a transactional endpoint. Its client is a leased consumer, which sends each request twice,
// and counts the failures. An endpoint has no dead letters to redrive.
func endpointForm(name string, weight int, speaks protocol) *option {
	form := formed("leased", weight, 0, needsLetters|acksEarly|isInside|needsMessage, form{routes: billing, add: func(s *service) error {
		guard, err := httpguard.NewTransactional(s.store, httpguard.Config{
			Name: "door", Scope: httpguard.Everyone, PredictableKeys: true, Logger: slog.New(slog.DiscardHandler),
			HandlerTimeout: s.config("").HandlerTimeout, Isolation: s.config("").Isolation,
		})
		s.addHandler("billing", func(msg *message.Message) ([]*message.Message, error) {
			if err := s.post(guard, speaks, msg); err != nil {
				return nil, err
			}
			return nil, s.post(guard, speaks, msg)
		}).AddMiddleware(s.leased("billing").Middleware)
		return err
	}})
	form.name = name // to the options of lanes and deferral, it is the leased form
	return form
}

func (s *service) post(guard *httpguard.Guard, speaks protocol, msg *message.Message) error {
	key, err := s.config("").Key.Key(msg)
	if err != nil {
		return err
	}
	request, answer := httptest.NewRequestWithContext(msg.Context(), http.MethodPost, "/", nil), httptest.NewRecorder()
	request.Header.Set(httpguard.DefaultHeader, key.Digest())
	meant, timedOut := 0, false
	guard.Handler(func(w http.ResponseWriter, r *http.Request) {
		if speaks.begin != nil {
			speaks.begin(w)
		}
		own := msg.CopyWithContext()
		t := s.turn(r.Context(), "billing", own)
		if err = t.handle(r.Context(), s.lines); err == nil {
			err = t.sendReturned(r.Context())
		}
		switch timedOut = t.timedOut; {
		case err == nil && own.Ack(): // else a step has nacked it
			meant = http.StatusCreated
		case err != nil && dedup.ClassOf(err) == dedup.ClassPermanent:
			meant = http.StatusUnprocessableEntity
		default:
			meant = http.StatusInternalServerError
		}
		speaks.end(w, r, meant)
	}).ServeHTTP(answer, request)
	status := speaks.read(answer, meant)
	if timedOut && meant == http.StatusUnprocessableEntity && status == http.StatusServiceUnavailable { // see "What may differ" in doc.go
		status = meant
	}
	failure := dedup.NoEffect(fmt.Errorf("status %d: %s", status, cmp.Or(err, errors.New(answer.Body.String())).Error()))
	switch status {
	case http.StatusCreated:
		return nil
	case http.StatusServiceUnavailable:
		return dedup.NotNow(failure)
	case http.StatusInternalServerError:
		return failure
	}
	return dedup.Permanent(failure)
}
