package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// tellEvery is how long nothing is said at most.
const tellEvery = 3 * time.Second

// progress says what is being started, and how much was fetched for it.
type progress struct {
	mu      sync.Mutex // guards the rest
	awaited []string
	behind  map[string]string // what a server that is not starting yet waits for
}

func (p *progress) begin(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.awaited = append(p.awaited, name)
	slices.Sort(p.awaited)
}

func (p *progress) end(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.awaited = slices.DeleteFunc(p.awaited, func(one string) bool { return one == name })
}

// queue notes what a server waits for before it can start, and says so at once. An empty text ends the wait.
func (p *progress) queue(name, behind string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.behind == nil {
		p.behind = make(map[string]string)
	}
	if p.behind[name] = behind; behind != "" {
		fmt.Fprintf(os.Stderr, "env: %s waits for its turn: %s\n", name, behind)
	}
}

func (p *progress) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	names := slices.Clone(p.awaited)
	for i, name := range names {
		if behind := p.behind[name]; behind != "" {
			names[i] += " (not its turn: " + behind + ")"
		}
	}
	return strings.Join(names, ", ")
}

// tell says how it goes until wait returns.
func (p *progress) tell(wait func() error) error {
	fmt.Fprintf(os.Stderr, "env: starting %v …\n", p)
	var fetched atomic.Int64
	http.DefaultTransport = counting{http.DefaultTransport, &fetched} // which all that fetch here use
	began, ended := time.Now(), make(chan error, 1)
	go func() { ended <- wait() }()
	tick := time.NewTicker(tellEvery)
	defer tick.Stop()
	for {
		select {
		case err := <-ended:
			return err
		case <-tick.C:
			line := fmt.Sprintf("env: waiting for %v, %.0f s", p, time.Since(began).Seconds())
			if bytes := fetched.Load(); bytes > 1e5 {
				line += fmt.Sprintf(", %.1f MB fetched", float64(bytes)/1e6)
			}
			fmt.Fprintln(os.Stderr, line)
		}
	}
}

// counting counts the bytes of all answers.
type counting struct {
	http.RoundTripper
	fetched *atomic.Int64
}

func (c counting) RoundTrip(request *http.Request) (*http.Response, error) {
	answer, err := c.RoundTripper.RoundTrip(request)
	if err == nil {
		answer.Body = countingBody{answer.Body, c.fetched}
	}
	return answer, err
}

type countingBody struct {
	io.ReadCloser
	fetched *atomic.Int64
}

func (b countingBody) Read(into []byte) (int, error) {
	n, err := b.ReadCloser.Read(into)
	b.fetched.Add(int64(n))
	return n, err
}
