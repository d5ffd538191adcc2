//go:build !nodynamodb

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	minidyn "github.com/truora/minidyn/server"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
)

func init() { starters["dynamodb"] = (*servers).dynamodb }

// dynamodb starts an emulator. dynoxide knows the limits and ClientRequestToken, and minidyn runs everywhere.
func (s *servers) dynamodb(ctx context.Context) error {
	if known, err := named(ctx, "DynamoDB", dynamotest.Variable, dynamotest.Answers); known {
		return err
	}
	return s.start(ctx, "DynamoDB", dynamotest.Variable, "An emulator comes with this program",
		source{"the emulator dynoxide", dynoxide}, source{"the emulator minidyn, in process", inProcess})
}

func dynoxide(ctx context.Context, dir string) (started, error) {
	program, err := exec.LookPath("dynoxide")
	if err != nil {
		return started{}, err
	}
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return started{}, err
	}
	process, err := daemon.Start(ctx, daemon.Config{Path: program, Dir: dir, Args: []string{"--host", "127.0.0.1", "--port", strconv.Itoa(port)}, Ready: daemon.Dial(port)})
	if err != nil {
		return started{}, err
	}
	return started{process.Kill, []string{fmt.Sprintf("%s=http://127.0.0.1:%d", dynamotest.Variable, port)}}, nil
}

func inProcess(ctx context.Context, _ string) (started, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return started{}, err
	}
	server := &http.Server{Handler: &completed{Handler: minidyn.NewServer()}, ReadHeaderTimeout: time.Minute}
	go server.Serve(listener) //nolint:errcheck // it ends with Close
	return started{func() { _ = server.Close() }, []string{dynamotest.Variable + "=http://" + listener.Addr().String()}}, nil
}

// completed is minidyn with what the store needs and it lacks.
type completed struct {
	http.Handler
	attributes sync.Map
	one        sync.Mutex // its queries take no lock
}

func (e *completed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.Header.Get("X-Amz-Target"), "TimeToLive") {
		e.serveTTL(w, r)
		return
	}
	body, _ := io.ReadAll(r.Body) // minidyn refuses what is cut short
	answer := e.serveAlone(r, body)
	maps.Copy(w.Header(), answer.Header())
	w.WriteHeader(answer.Code)
	_, _ = answer.Body.WriteTo(w) // the client has left
}

// serveAlone does not wait for a client, which may be frozen.
func (e *completed) serveAlone(r *http.Request, body []byte) *httptest.ResponseRecorder {
	e.one.Lock()
	defer e.one.Unlock()
	if strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".UpdateItem") {
		e.putIntoIndex(r, body)
	}
	answer := httptest.NewRecorder()
	r.Body = io.NopCloser(bytes.NewReader(body))
	e.Handler.ServeHTTP(answer, r)
	return answer
}

// putIntoIndex puts a new item into the store's first index before an update would, which overwrites another's entry there.
func (e *completed) putIntoIndex(update *http.Request, body []byte) {
	var asked struct {
		TableName                      string
		Key, ExpressionAttributeValues map[string]json.RawMessage
	}
	if json.Unmarshal(body, &asked) != nil || asked.Key == nil || asked.ExpressionAttributeValues[":e0"] == nil {
		return
	}
	asked.Key["l0"], asked.Key["e0"] = asked.ExpressionAttributeValues[":l0"], asked.ExpressionAttributeValues[":e0"]
	body, _ = json.Marshal(map[string]any{"TableName": asked.TableName, "Item": asked.Key, "ConditionExpression": "attribute_not_exists(pk)"}) // it was JSON
	put := httptest.NewRequestWithContext(update.Context(), http.MethodPost, "/", bytes.NewReader(body))
	put.Header.Set("X-Amz-Target", "DynamoDB_20120810.PutItem")
	e.Handler.ServeHTTP(httptest.NewRecorder(), put)
}

// serveTTL keeps the setting of each table's TTL. It deletes nothing.
func (e *completed) serveTTL(w http.ResponseWriter, r *http.Request) {
	var asked struct {
		TableName               string
		TimeToLiveSpecification *struct{ AttributeName string }
	}
	if json.NewDecoder(r.Body).Decode(&asked) == nil && asked.TimeToLiveSpecification != nil {
		e.attributes.Store(asked.TableName, asked.TimeToLiveSpecification.AttributeName)
	}
	ttl := map[string]any{"TimeToLiveStatus": "DISABLED"}
	if name, on := e.attributes.Load(asked.TableName); on {
		ttl = map[string]any{"TimeToLiveStatus": "ENABLED", "AttributeName": name}
	}
	w.Header().Set("Content-Type", "application/x-amz-json-1.0")
	_ = json.NewEncoder(w).Encode(map[string]any{"TimeToLiveDescription": ttl}) // the client has left
}
