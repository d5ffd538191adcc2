package provider

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Sign classifies an answer by its status and a value in its JSON body.
type Sign struct {
	// Status is the HTTP status. Required.
	Status int
	// Path is the dotted path of the value, such as "errors.reason". It searches every element of a list, and * stands for
	// every member of an object. With a 2xx Status and the outcome Failed, all of them must have the value: a part of the call may have
	// taken effect otherwise. If empty, the status alone matches.
	Path string
	// Value is the value to match. Empty matches any.
	Value string
	// Means is the outcome of a matching answer. Required.
	Means Outcome
}

// isDecline reports whether the sign takes an answer with a status of success for a failure.
func (s Sign) isDecline() bool { return s.Means == Failed && byStatus(s.Status) == Completed }

// declines returns the signs of a decline that has a status of success, and one of the values at path.
func declines(path string, values ...string) (signs []Sign) {
	for _, status := range []int{http.StatusOK, http.StatusCreated} {
		for _, value := range values {
			signs = append(signs, Sign{status, path, value, Failed})
		}
	}
	return signs
}

func (s Sign) validate() error {
	if s.Status < 100 || s.Status > 599 {
		return fmt.Errorf("Status: %d is no HTTP status", s.Status)
	}
	if s.Value != "" && s.Path == "" {
		return errors.New("Path: missing; it leads to Value")
	}
	if !s.Means.valid() {
		return errors.New("Means: is no outcome")
	}
	return nil
}

// ErrorSign classifies an error response by a header or a value in its JSON body, and states whether a retry can
// reveal more.
type ErrorSign struct {
	// Status is the HTTP status, 400 or above. Defaults to any 5xx.
	Status int
	// Header is a header name, and Path a body path like [Sign.Path]. Exactly one is required.
	Header, Path string
	// Value is the value to match, case-insensitively for a header. Empty matches any.
	Value string
	// Means is the outcome of a matching answer. Required.
	Means Outcome
	// Final marks an Unknown outcome for which every retry with this key gets the same answer; see [ErrFinalError].
	Final bool
}

func (s ErrorSign) validate() error {
	switch {
	case s.Status != 0 && (s.Status < 400 || s.Status > 599):
		return fmt.Errorf("Status: %d is no HTTP status of an error", s.Status)
	case (s.Header == "") == (s.Path == ""):
		return errors.New("Header, Path: set one of them")
	case !s.Means.valid():
		return errors.New("Means: is no outcome")
	case s.Final && s.Means != Unknown:
		return errors.New("Final: is for the outcome Unknown")
	}
	return nil
}

func (s ErrorSign) isFor(status int) bool {
	return s.Status == status || s.Status == 0 && status >= http.StatusInternalServerError
}

func (s ErrorSign) fits(header http.Header, document any) bool {
	if s.Path != "" {
		return holds(document, strings.Split(s.Path, "."), s.Value, false)
	}
	said := header.Get(s.Header)
	return said != "" && (s.Value == "" || strings.EqualFold(said, s.Value))
}

// Classify returns the outcome of a call from its response. Use it with [Attempt.End] when there is no [Transport].
// The body may be truncated; if it is needed and cannot be parsed, the outcome is Unknown.
//
// Classify assumes that the request was sent once. net/http may send a POST with an Idempotency-Key twice; a
// [Transport] detects that, and then treats a refusal as Unknown.
func (p Profile) Classify(status int, header http.Header, body []byte) Outcome {
	outcome, _ := p.classify(status, header, body)
	return outcome
}

// classify also reports whether the answer is final, as [ErrorSign.Final] means it.
func (p Profile) classify(status int, header http.Header, body []byte) (outcome Outcome, final bool) {
	var document any
	malformed := len(body) > 0 && !readJSON(body, &document)
	for _, sign := range p.Signs {
		switch {
		case sign.Status != status:
		case sign.Path == "":
			return sign.Means, false
		case malformed && !sign.isDecline():
			return Unknown, false
		case holds(document, strings.Split(sign.Path, "."), sign.Value, sign.isDecline()):
			return sign.Means, false
		}
	}
	for _, sign := range p.ErrorSigns {
		if sign.isFor(status) && sign.fits(header, document) {
			return sign.Means, sign.Final
		}
	}
	if p.ReplayHeader == "" || header.Get(p.ReplayHeader) == "" {
		return byStatus(status), false
	}
	return replayed(byStatus(status)), false
}

// replayed returns the outcome of a replay, given that of the first answer.
func replayed(first Outcome) Outcome {
	switch first {
	case Completed:
		return Replayed
	case Rejected:
		return Failed // it will be replayed again
	}
	return first
}

// byStatus is conservative: it relies only on what a status means on every server.
func byStatus(status int) Outcome {
	switch status {
	case http.StatusPaymentRequired:
		return Failed
	case http.StatusTemporaryRedirect, http.StatusPermanentRedirect, // sent elsewhere
		http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
		http.StatusNotAcceptable, http.StatusLengthRequired, http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong,
		http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests,
		http.StatusRequestHeaderFieldsTooLarge:
		return Rejected
	}
	if status >= 200 && status < 300 {
		return Completed
	}
	return Unknown
}

// readsBody reports whether the body of an answer with this status matters.
func (p Profile) readsBody(status int) bool {
	return slices.ContainsFunc(p.Signs, func(sign Sign) bool { return sign.Status == status && sign.Path != "" }) ||
		slices.ContainsFunc(p.ErrorSigns, func(sign ErrorSign) bool { return sign.isFor(status) && sign.Path != "" })
}

func readJSON(body []byte, into *any) bool {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	return decoder.Decode(into) == nil
}

// holds reports whether the value is at path: in any element of a list, or with inAll in each.
func holds(document any, path []string, value string, inAll bool) bool {
	switch at := document.(type) {
	case []any:
		if inAll {
			return len(at) > 0 && !slices.ContainsFunc(at, func(element any) bool { return !holds(element, path, value, inAll) })
		}
		return slices.ContainsFunc(at, func(element any) bool { return holds(element, path, value, inAll) })
	case map[string]any:
		if len(path) == 0 {
			return value == ""
		}
		if path[0] == "*" {
			return holds(slices.Collect(maps.Values(at)), path[1:], value, inAll)
		}
		next, there := at[path[0]]
		return there && holds(next, path[1:], value, inAll)
	case nil:
		return false
	}
	return len(path) == 0 && (value == "" || fmt.Sprint(document) == value)
}
