package consumer_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// loopStore can refuse its contracts.
type loopStore struct {
	*memory.Store
	refusal error
	reads   atomic.Int32

	mu  sync.Mutex
	log strings.Builder
}

func (s *loopStore) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

// said returns the log since the last call.
func (s *loopStore) said() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.log.Reset()
	return s.log.String()
}

func (s *loopStore) Contracts(ctx context.Context) ([]store.Contract, error) {
	if s.reads.Add(1); s.refusal != nil {
		return nil, s.refusal
	}
	return s.Store.Contracts(ctx)
}
