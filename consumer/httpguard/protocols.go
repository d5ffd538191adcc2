package httpguard

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// Some protocols report a failure under the status 200. A handler may speak several, and its client must not choose what commits.

// codes are those of gRPC, by their number. Each has its name and its status in the protocol Connect; see
// https://connectrpc.com/docs/protocol#error-codes. Only "canceled" differs; see statusCanceled.
var codes = []struct {
	name   string
	status int
}{
	{"", 200},
	{"canceled", 503},
	{"unknown", 500},
	{"invalid_argument", 400},
	{"deadline_exceeded", 504},
	{"not_found", 404},
	{"already_exists", 409},
	{"permission_denied", 403},
	{"resource_exhausted", 429},
	{"failed_precondition", 400},
	{"aborted", 409},
	{"out_of_range", 400},
	{"unimplemented", 501},
	{"internal", 500},
	{"unavailable", 503},
	{"data_loss", 500},
	{"unauthenticated", 401},
}

// statusCanceled is what Connect answers for a call that was cancelled. Like other 4xx, it would be final.
const statusCanceled = 499

// Why an answer may be a failure although it counts as a success.
const (
	doubtUnread = "its last frame can't be read"
	doubtPartly = "it has errors, and may have results too"
)

// statusWithin returns the status for which an answer of 200 stands.
func (m *recording) statusWithin() (status int, doubt string) {
	for name, values := range m.final {
		if len(values) > 0 && strings.EqualFold(strings.TrimPrefix(name, http.TrailerPrefix), "Grpc-Status") {
			status = max(status, statusOfCode(values[0]))
		}
	}
	media := strings.ToLower(m.final.Get("Content-Type"))
	switch {
	case status != 0, m.dropped != nil:
		return cmp.Or(status, http.StatusOK), ""
	case strings.HasPrefix(media, "application/grpc-web-text"):
		return m.statusInFrames(fromText, webTrailers, statusInTrailers)
	case strings.HasPrefix(media, "application/grpc-web"):
		return m.statusInFrames(nil, webTrailers, statusInTrailers)
	case strings.HasPrefix(media, "application/grpc"): // its client takes a missing status for a failure
		return http.StatusInternalServerError, ""
	case strings.HasPrefix(media, "application/connect+"):
		return m.statusInFrames(nil, endOfStream, statusInEnd)
	case !m.whole: // a leased handler's error does not say whether it has had an effect
		return http.StatusOK, ""
	}
	body, _ := m.plainBody()
	return statusInJSON(body, m.asked)
}

// plainBody undoes the compression of middleware that runs inside the guard.
func (m *recording) plainBody() (_ []byte, readable bool) {
	switch strings.ToLower(m.final.Get("Content-Encoding")) {
	case "", "identity":
		return m.held, true
	case "gzip":
		body := unzipped(m.held)
		return body, body != nil
	}
	return nil, false
}

func statusOfCode(number string) int {
	if code, err := strconv.Atoi(strings.TrimSpace(number)); err == nil && 0 <= code && code < len(codes) {
		return codes[code].status
	}
	return http.StatusInternalServerError
}

// The flags of a frame. One of five bytes precedes each message: the flags, and its length.
const (
	compressed  = 0x01
	endOfStream = 0x02
	webTrailers = 0x80
)

// statusInFrames reads the frame that has the flag last. Without one, the call has failed. decode may be nil.
func (m *recording) statusInFrames(decode func([]byte) []byte, last byte, read func(content []byte) int) (status int, doubt string) {
	body, readable := m.plainBody()
	if !readable {
		return http.StatusOK, doubtUnread
	}
	if decode != nil {
		body = decode(body)
	}
	for len(body) >= 5 {
		flags, length := body[0], int64(binary.BigEndian.Uint32(body[1:]))
		if length > int64(len(body)-5) {
			break
		}
		content := body[5 : 5+length]
		if body = body[5+length:]; flags&last == 0 {
			continue
		}
		if flags&compressed != 0 {
			if content = unzipped(content); content == nil {
				return http.StatusOK, doubtUnread
			}
		}
		return read(content), ""
	}
	return http.StatusInternalServerError, ""
}

func statusInTrailers(content []byte) int {
	for line := range strings.Lines(string(content)) {
		if name, value, _ := strings.Cut(line, ":"); strings.EqualFold(name, "Grpc-Status") {
			return statusOfCode(value)
		}
	}
	return http.StatusInternalServerError
}

func statusInEnd(content []byte) int {
	var end struct{ Error *struct{ Code string } }
	if err := json.Unmarshal(content, &end); err == nil && end.Error == nil {
		return http.StatusOK
	}
	for _, one := range codes[1:] {
		if end.Error != nil && one.name == end.Error.Code {
			return one.status
		}
	}
	return http.StatusInternalServerError
}

// fromText decodes base64 that may have been padded after each frame.
func fromText(text []byte) (body []byte) {
	for part := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '=' }) {
		body, _ = base64.RawStdEncoding.AppendDecode(body, part) // what is missing then counts as a failure
	}
	return body
}

// unzipped returns nil unless content is gzip, of at most defaultMaxBodyBytes.
func unzipped(content []byte) []byte {
	from, err := gzip.NewReader(bytes.NewReader(content))
	if err == nil {
		content, err = io.ReadAll(io.LimitReader(from, defaultMaxBodyBytes+1))
	}
	if err != nil || len(content) > defaultMaxBodyBytes {
		return nil
	}
	return content
}

// statusInJSON finds the errors of JSON-RPC and GraphQL. Neither says whether one is final, so the answer is not stored. An answer
// with any result is a success: its client would miss the effect.
func statusInJSON(body, request []byte) (status int, doubt string) {
	if !bytes.Contains(body, []byte(`"error`)) {
		return http.StatusOK, ""
	}
	if body = bytes.TrimSpace(body); body[0] != '[' {
		body = append(append([]byte{'['}, body...), ']')
	}
	var all []map[string]json.RawMessage // both protocols have batches
	if json.Unmarshal(body, &all) != nil {
		return http.StatusOK, ""
	}
	var errs, results bool
	isQuery := bytes.Contains(request, []byte(`"query"`)) || bytes.Contains(request, []byte(`"persistedQuery"`))
	for _, one := range all {
		hasErrors, hasResults := outcomeOf(one, isQuery)
		errs, results = errs || hasErrors, results || hasResults
	}
	var calls []json.RawMessage
	switch {
	case !errs:
		return http.StatusOK, ""
	case results, json.Unmarshal(request, &calls) == nil && len(calls) > len(all): // a notification has no response
		return http.StatusOK, doubtPartly
	}
	return http.StatusInternalServerError, ""
}

// outcomeOf takes whatever is not exactly a response of either protocol for a result. Only the request tells GraphQL's errors without
// data from those of an ordinary report.
func outcomeOf(response map[string]json.RawMessage, isQuery bool) (hasErrors, hasResults bool) {
	failed := response["error"] != nil && string(response["error"]) != "null"
	if string(response["jsonrpc"]) == `"2.0"` || len(response) == 3 && response["id"] != nil && string(response["result"]) == "null" { // or 1.0
		return failed, !failed
	}
	var errs []struct{ Message *string }
	if delete(response, "extensions"); json.Unmarshal(response["errors"], &errs) != nil || len(errs) == 0 || errs[0].Message == nil {
		return false, true
	}
	if len(response) == 1 {
		return true, !isQuery
	}
	var data map[string]json.RawMessage
	if len(response) != 2 || json.Unmarshal(response["data"], &data) != nil {
		return false, true
	}
	for name, field := range data {
		hasResults = hasResults || name != "__typename" && string(field) != "null"
	}
	return true, hasResults
}
