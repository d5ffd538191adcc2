package main

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// progress shows what each column waits for: in one line that a terminal rewrites, or in a line a second.
type progress struct {
	mu     sync.Mutex // guards states
	states map[string]string
}

// teller is how a column says what it does.
type teller func(format string, args ...any)

func (p *progress) of(column string) teller {
	return func(format string, args ...any) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.states == nil {
			p.states = make(map[string]string)
		}
		p.states[column] = fmt.Sprintf(format, args...)
	}
}

func (p *progress) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var parts []string
	for _, column := range columns {
		if state := p.states[column]; state != "" {
			parts = append(parts, column+": "+state)
		}
	}
	return strings.Join(parts, " | ")
}

// while shows the progress until work returns.
func (p *progress) while(work func() error) error {
	every, line, last := time.Second, "%3.0f s  %v\n", ""
	if file, err := os.Stderr.Stat(); err == nil && file.Mode()&os.ModeCharDevice != 0 {
		every, line, last = 100*time.Millisecond, "\r\x1b[?7l%3.0f s  %v\x1b[K\x1b[?7h", "\n" // without wrapping
	}
	began, ended := time.Now(), make(chan error, 1)
	go func() { ended <- work() }()
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case err := <-ended:
			fmt.Fprintf(os.Stderr, line+last, time.Since(began).Seconds(), p)
			return err
		case <-tick.C:
			fmt.Fprintf(os.Stderr, line, time.Since(began).Seconds(), p)
		}
	}
}
