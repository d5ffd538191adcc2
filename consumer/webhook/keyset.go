package webhook

import (
	"context"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"sync"
	"time"
)

const (
	keySetFresh = time.Hour        // how long a withdrawn key is still trusted
	keySetPause = 10 * time.Second // minimum time between fetches, even for unknown key IDs
)

// keySet has the RSA keys that a sender publishes at one address, in the form of RFC 7517.
type keySet struct {
	from    *fetcher
	address string

	fetching sync.Mutex // held during a fetch; guards the next two
	triedAt  time.Time
	fault    error

	mu        sync.Mutex // guards the rest
	keys      map[string]*rsa.PublicKey
	fetchedAt time.Time
}

// key returns the key with this id, or [ErrSignature] if the sender does not publish one. If a refresh fails, the
// cached keys stay in use.
func (s *keySet) key(ctx context.Context, id string, now time.Time) (*rsa.PublicKey, error) {
	switch key, fresh := s.known(id, now); {
	case key == nil:
		s.fetching.Lock()
	case fresh || !s.fetching.TryLock():
		return key, nil
	}
	defer s.fetching.Unlock()
	if now.Sub(s.triedAt).Abs() >= keySetPause {
		// Other requests wait for the result, so only fetchTimeout cancels the fetch.
		s.triedAt, s.fault = now, s.refresh(context.WithoutCancel(ctx), now)
	}
	if key, _ := s.known(id, now); key != nil {
		return key, nil
	}
	if s.fault != nil {
		return nil, fmt.Errorf("public keys: %w", s.fault)
	}
	return nil, ErrSignature
}

func (s *keySet) known(id string, now time.Time) (key *rsa.PublicKey, fresh bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys[id], now.Sub(s.fetchedAt) < keySetFresh
}

func (s *keySet) refresh(ctx context.Context, now time.Time) error {
	content, err := s.from.fetch(ctx, s.address, "")
	if err != nil {
		return err
	}
	var published struct {
		Keys []struct{ Kty, Kid, N, E string }
	}
	_ = json.Unmarshal(content, &published) // malformed content yields no keys
	keys := make(map[string]*rsa.PublicKey)
	for _, one := range published.Keys {
		n, badN := base64.RawURLEncoding.DecodeString(one.N)
		e, badE := base64.RawURLEncoding.DecodeString(one.E)
		if one.Kty == "RSA" && badN == nil && badE == nil {
			keys[one.Kid] = &rsa.PublicKey{N: new(big.Int).SetBytes(n), E: int(new(big.Int).SetBytes(e).Int64())}
		}
	}
	if len(keys) == 0 {
		return errors.New("response has no RSA key")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys, s.fetchedAt = keys, now
	return nil
}
