package hygiene

import (
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/ThreeDotsLabs/watermill"
)

// Witness knows the secrets of a program, and keeps what comes out of it. The zero Witness is ready. It
// is safe for concurrent use.
type Witness struct {
	mu      sync.Mutex                     // guards the rest
	secrets map[string]string              // what kind each is of
	heard   map[string]map[string]struct{} // texts by where they were
}

// Secret makes up a secret of a kind. It has only letters and digits.
func (w *Witness) Secret(kind string) string {
	secret := "canary" + rand.Text()
	w.Hide(kind, []byte(secret))
	return secret
}

// shortest is how many bytes a secret must have, not to come up by chance.
const shortest = 16

// Hide adds a secret that was made elsewhere, such as a fingerprint. It panics if that has fewer than 16
// bytes.
func (w *Witness) Hide(kind string, secret []byte) {
	if len(secret) < shortest {
		panic(fmt.Sprintf("%s has %d bytes, and would come up by chance", kind, len(secret)))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.secrets == nil {
		w.secrets = make(map[string]string)
	}
	w.secrets[string(secret)] = kind
}

// Hear keeps a text.
func (w *Witness) Hear(where, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.heard == nil {
		w.heard = make(map[string]map[string]struct{})
	}
	if w.heard[where] == nil {
		w.heard[where] = make(map[string]struct{})
	}
	w.heard[where][text] = struct{}{}
}

// Error keeps the texts of an error, if there is one, and returns it.
func (w *Witness) Error(where string, err error) error {
	if err != nil {
		w.Hear(where, fmt.Sprintf("%v\n%+v\n%q", err, err, err))
	}
	return err
}

// writer keeps what is written to it.
type writer struct {
	*Witness
	where string
}

func (w writer) Write(text []byte) (int, error) {
	w.Hear(w.where, string(text))
	return len(text), nil
}

// Writer keeps what is written to it.
func (w *Witness) Writer(where string) io.Writer { return writer{w, where} }

// Logger keeps records of all levels, as text and as JSON.
func (w *Witness) Logger() *slog.Logger {
	all := &slog.HandlerOptions{Level: slog.Level(math.MinInt)}
	return slog.New(slog.NewMultiHandler(slog.NewTextHandler(w.Writer("log"), all), slog.NewJSONHandler(w.Writer("log in JSON"), all)))
}

// Watermill is the Logger for Watermill.
func (w *Witness) Watermill() watermill.LoggerAdapter { return watermill.NewSlogLogger(w.Logger()) }

// Leak is a secret that was heard.
type Leak struct {
	// Kind is the secret's, Where the place, and Around what was beside it.
	Kind, Where, Around string
}

// Leaks are the secrets that were heard, each once for each place.
func (w *Witness) Leaks() (leaks []Leak) {
	w.mu.Lock()
	defer w.mu.Unlock()
	heads := w.heads()
	for _, where := range slices.Sorted(maps.Keys(w.heard)) {
		all := strings.Join(slices.Sorted(maps.Keys(w.heard[where])), "\n")
		for secret, at := range find(all, heads) {
			leaks = append(leaks, Leak{w.secrets[secret], where, all[max(0, at-200):min(len(all), at+200)]})
		}
	}
	return leaks
}

// Kinds are the kinds of the secrets in a text.
func (w *Witness) Kinds(text string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	kinds := make(map[string]bool)
	for secret := range find(text, w.heads()) {
		kinds[w.secrets[secret]] = true
	}
	return slices.Sorted(maps.Keys(kinds))
}

// form is a text by which a secret can be known.
type form struct{ secret, text string }

// headBytes are few enough for every form, and many enough to be rare.
const headBytes = 8

// heads are all forms by how they begin, so that a text is gone through once.
func (w *Witness) heads() map[string][]form {
	heads := make(map[string][]form)
	for secret := range w.secrets {
		for _, text := range forms([]byte(secret)) {
			heads[text[:headBytes]] = append(heads[text[:headBytes]], form{secret, text})
		}
	}
	return heads
}

// find returns where each secret comes first in a text, in whatever form.
func find(text string, heads map[string][]form) map[string]int {
	found := make(map[string]int)
	for at := range max(0, len(text)-headBytes+1) {
		for _, one := range heads[text[at:at+headBytes]] {
			if _, before := found[one.secret]; !before && strings.HasPrefix(text[at:], one.text) {
				found[one.secret] = at
			}
		}
	}
	return found
}
