package sqstest

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// Fault is what befalls a request or an entry: "" for nothing, one of these, or any other code of an error of SQS.
type Fault string

// The faults. The first two are only for whole requests.
const (
	// Lost: the request is made, and its answer does not arrive.
	Lost Fault = "lost"
	// Unsent: the connection fails.
	Unsent Fault = "unsent"
	// Throttled: SQS has too many requests.
	Throttled Fault = "RequestThrottled"
	// Internal is the only code that is not the sender's fault.
	Internal Fault = "InternalError"
)

// Request is a request to SQS.
type Request struct {
	// Operation is as in "ReceiveMessage", and Body its JSON.
	Operation string
	Body      []byte
	// Entries are those of a batch.
	Entries []Entry
}

// Entry is one of a batch, with the fields that its operation has.
type Entry struct {
	ID, MessageBody, MessageGroupID, MessageDeduplicationID, ReceiptHandle string
	VisibilityTimeout                                                      *int
}

// Wire is an HTTP client for the SDK. The zero Wire only counts. It is safe for concurrent use. Its hooks are called
// concurrently, and may block; nil removes one. The text of an injected error quotes what was sent, as that of SQS may.
type Wire struct {
	mu     sync.Mutex // guards the rest
	hooks  hooks
	counts map[string]int
}

type hooks struct {
	request func(Request) Fault
	entry   func(Request, Entry) Fault
	edit    func(Request, []byte) []byte
}

// Inject lets choose decide the fault of each request from now on.
func (w *Wire) Inject(choose func(Request) Fault) { w.with(func() { w.hooks.request = choose }) }

// FailEntries lets choose decide the fault of each entry from now on. The others of its batch are sent.
func (w *Wire) FailEntries(choose func(Request, Entry) Fault) {
	w.with(func() { w.hooks.entry = choose })
}

// Edit lets edit change the body of each answer from now on.
func (w *Wire) Edit(edit func(asked Request, answer []byte) []byte) {
	w.with(func() { w.hooks.edit = edit })
}

// Counts returns how often each operation was asked for.
func (w *Wire) Counts() (counts map[string]int) {
	w.with(func() { counts = maps.Clone(w.counts) })
	return counts
}

// Total returns the number of all requests.
func (w *Wire) Total() (requests int) {
	for _, count := range w.Counts() {
		requests += count
	}
	return requests
}

func (w *Wire) with(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.counts == nil {
		w.counts = make(map[string]int)
	}
	do()
}

// Do sends the request, or injects its fault.
func (w *Wire) Do(request *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(request.Body)
	asked := Request{Operation: strings.TrimPrefix(request.Header.Get("X-Amz-Target"), "AmazonSQS."), Body: body}
	if err = cmp.Or(err, json.Unmarshal(body, &asked)); err != nil {
		return nil, err
	}
	var set hooks
	w.with(func() { set, w.counts[asked.Operation] = w.hooks, w.counts[asked.Operation]+1 })
	var fault Fault
	if set.request != nil {
		fault = set.request(asked)
	}
	status := http.StatusBadRequest
	switch fault {
	case "", Lost:
		status, body, err = set.sendEntries(request, asked)
	case Internal:
		status = http.StatusInternalServerError
		fallthrough
	default:
		body, err = json.Marshal(map[string]string{"__type": "com.amazonaws.sqs#" + string(fault), "message": fmt.Sprint("injected: ", asked.Entries)})
	}
	if err != nil || fault == Lost || fault == Unsent {
		return nil, cmp.Or[error](err, &net.OpError{Op: "read", Net: "tcp", Err: errors.New("connection reset by peer")})
	}
	if set.edit != nil {
		body = set.edit(asked, body)
	}
	header := http.Header{"Content-Type": {"application/x-amz-json-1.0"}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)), Request: request}, nil
}

// sendEntries sends a request without its failing entries, and adds those to the answer.
func (h hooks) sendEntries(request *http.Request, asked Request) (status int, answer []byte, err error) {
	if h.entry == nil || len(asked.Entries) == 0 {
		return send(request, asked.Body)
	}
	var batch struct{ Entries []json.RawMessage }
	var rest map[string]any
	if err := cmp.Or(json.Unmarshal(asked.Body, &batch), json.Unmarshal(asked.Body, &rest)); err != nil {
		return 0, nil, err
	}
	var passed, failed []any
	for i, entry := range asked.Entries {
		if fault := h.entry(asked, entry); fault == "" {
			passed = append(passed, batch.Entries[i])
		} else {
			failed = append(failed, map[string]any{"Id": entry.ID, "Code": fault, "SenderFault": fault != Internal, "Message": fmt.Sprint("injected: ", entry)})
		}
	}
	var said struct{ Successful, Failed []any }
	if rest["Entries"] = passed; len(passed) > 0 {
		if status, answer, err = sendInstead(request, rest); err != nil || status != http.StatusOK || json.Unmarshal(answer, &said) != nil {
			return status, answer, err
		}
	}
	said.Failed = append(said.Failed, failed...)
	answer, err = json.Marshal(said)
	return http.StatusOK, answer, err
}

// sendInstead signs the request again, with another content.
func sendInstead(request *http.Request, content any) (status int, answer []byte, err error) {
	body, _ := json.Marshal(content) // it was JSON
	at, _ := Environment()           // the client was made from it
	request = request.Clone(request.Context())
	request.ContentLength = int64(len(body))
	err = v4.NewSigner().SignHTTP(request.Context(), credentialsOf(at), request, fmt.Sprintf("%x", sha256.Sum256(body)), "sqs", at.Region, time.Now())
	if err != nil {
		return 0, nil, err
	}
	return send(request, body)
}

var transport = &http.Transport{MaxIdleConnsPerHost: 256, IdleConnTimeout: 10 * time.Second}

func send(request *http.Request, body []byte) (status int, answer []byte, err error) {
	request = request.Clone(request.Context())
	request.Body = io.NopCloser(bytes.NewReader(body))
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	answer, err = io.ReadAll(response.Body)
	return response.StatusCode, answer, err
}
