package fakeprovider

import (
	"encoding/json"
	"maps"
	"net/http"
)

// answer is what the fake says.
type answer struct {
	status int
	header map[string]string
	body   map[string]any
}

// with returns the answer with one more header.
func (a answer) with(name, value string) answer {
	header := map[string]string{name: value}
	maps.Copy(header, a.header)
	a.header = header
	return a
}

func write(w http.ResponseWriter, told answer) {
	w.Header().Set("Content-Type", "application/json")
	for name, value := range told.header {
		w.Header().Set(name, value)
	}
	w.WriteHeader(told.status)
	_ = json.NewEncoder(w).Encode(told.body) // the client may have disconnected
}

// inTheFirstLine is an answer that breaks off. Without a byte of it, net/http would send a request
// with an Idempotency-Key once more by itself, if the connection was used before.
const inTheFirstLine = "HTTP/1.1 2"

// breakOff ends the connection after this much of an answer.
func breakOff(w http.ResponseWriter, after string) {
	if hijacker, can := w.(http.Hijacker); can {
		if conn, _, err := hijacker.Hijack(); err == nil {
			_, _ = conn.Write([]byte(after))
			_ = conn.Close()
			return
		}
	}
	panic(http.ErrAbortHandler)
}
