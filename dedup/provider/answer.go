package provider

import (
	"bytes"
	"errors"
	"io"
	"net/http"
)

// maxPeekBytes bounds how much of a response is inspected. Error bodies are smaller.
const maxPeekBytes = 64 << 10

// peek returns the start of the response body, if classification needs it, without consuming it.
func (p Profile) peek(answer *http.Response) []byte {
	if !p.readsBody(answer.StatusCode) {
		return nil
	}
	return readAhead(answer)
}

func readAhead(answer *http.Response) []byte {
	if answer.Body == nil {
		answer.Body = http.NoBody
	}
	var beginning bytes.Buffer
	_, err := io.CopyN(&beginning, answer.Body, maxPeekBytes)
	rest := io.Reader(answer.Body)
	if err != nil {
		rest = ended{err} // io.EOF, or what the reader is to see in its place
	}
	seen := beginning.Bytes()
	answer.Body = peeked{io.MultiReader(bytes.NewReader(seen), rest), answer.Body}
	if err != nil && !errors.Is(err, io.EOF) {
		return []byte(brokenOff)
	}
	return seen
}

// brokenOff replaces a truncated body. It is deliberately invalid JSON.
const brokenOff = "{"

type peeked struct {
	io.Reader
	io.Closer
}

// ended is a reader that always returns err.
type ended struct{ err error }

func (e ended) Read([]byte) (int, error) { return 0, e.err }
