package webhook

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// Certificates configures how a sender's signing certificates are fetched and checked. A certificate is trusted
// because it is fetched only over HTTPS from the sender's own host; it must also be valid and issued to the sender.
// The zero value is ready to use.
type Certificates struct {
	// Client fetches certificates and confirms subscriptions. Redirects are not followed, and each call times out
	// after 3 s. Defaults to a client that uses http.DefaultTransport.
	Client *http.Client
	// Roots, if set, also requires certificates to chain to one of these roots. AWS publishes its certificate
	// without the intermediates, so the pool must include them. Defaults to none.
	Roots *x509.CertPool
}

const (
	certificateFresh = 24 * time.Hour
	certificatesKept = 16 // senders have one or two
)

// keyring caches the public keys of a sender's certificates by URL.
type keyring struct {
	from  *fetcher
	roots *x509.CertPool
	named func(name string) bool // whether a certificate may be in this name

	mu    sync.Mutex // guards the rest
	known map[string]signer
}

// signer is a parsed and checked certificate.
type signer struct {
	key                *rsa.PublicKey
	validFrom, validTo time.Time
	fetchedAt          time.Time
}

func newKeyring(from Certificates, named func(string) bool) *keyring {
	return &keyring{from: newFetcher(from.Client), roots: from.Roots, named: named, known: make(map[string]signer)}
}

// verify checks a Base64 RSA signature against the certificate at address, which the caller must have verified to
// be the sender's. Of its errors, only [ErrSignature] is final.
func (k *keyring) verify(ctx context.Context, address string, now time.Time, hash crypto.Hash, text []byte, signature string) error {
	decoded, err := base64.StdEncoding.DecodeString(signature)
	if err != nil {
		return ErrSignature
	}
	by, err := k.signer(ctx, address, now)
	if err != nil {
		return fmt.Errorf("certificate: %w", err)
	}
	if now.Before(by.validFrom) || now.After(by.validTo) {
		return errors.New("certificate: is not valid now, or this clock is wrong")
	}
	sum := hash.New()
	sum.Write(text)
	if rsa.VerifyPKCS1v15(by.key, hash, sum.Sum(nil), decoded) != nil {
		return ErrSignature
	}
	return nil
}

// signer returns the certificate at address. If a refresh fails, it returns the cached one.
func (k *keyring) signer(ctx context.Context, address string, now time.Time) (signer, error) {
	k.mu.Lock()
	found, known := k.known[address]
	k.mu.Unlock()
	if known && now.Sub(found.fetchedAt) < certificateFresh {
		return found, nil
	}
	content, err := k.from.fetch(ctx, address, "")
	if err == nil {
		var fetched signer
		if fetched, err = k.parse(content, now); err == nil {
			k.mu.Lock()
			defer k.mu.Unlock()
			if len(k.known) >= certificatesKept {
				clear(k.known)
			}
			k.known[address] = fetched
			return fetched, nil
		}
	}
	if known {
		return found, nil
	}
	return signer{}, err
}

// parse reads the sender's certificate, followed by any intermediates.
func (k *keyring) parse(content []byte, now time.Time) (signer, error) {
	var chain []*x509.Certificate
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		one, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return signer{}, errors.New("is malformed")
		}
		chain = append(chain, one)
	}
	if len(chain) == 0 {
		return signer{}, errors.New("is not there")
	}
	own := chain[0]
	key, ok := own.PublicKey.(*rsa.PublicKey)
	if !ok || !slices.ContainsFunc(append(own.DNSNames, own.Subject.CommonName), func(name string) bool { return k.named(strings.ToLower(name)) }) {
		return signer{}, errors.New("is not the sender's")
	}
	if k.roots != nil {
		between := x509.NewCertPool()
		for _, one := range chain[1:] {
			between.AddCert(one)
		}
		if _, err := own.Verify(x509.VerifyOptions{
			Roots: k.roots, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		}); err != nil {
			return signer{}, fmt.Errorf("does not lead up to a root: %w", err)
		}
	}
	return signer{key: key, validFrom: own.NotBefore, validTo: own.NotAfter, fetchedAt: now}, nil
}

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

const (
	fetchTimeout  = 3 * time.Second // leaves time to store the event
	fetchBytes    = DefaultMaxBodyBytes
	fetchesAtOnce = 4 // forged requests must not make us flood the sender
)

// fetcher sends GET requests to a sender's own host, and follows no redirects.
type fetcher struct {
	client http.Client
	slots  chan struct{}
}

func newFetcher(client *http.Client) *fetcher {
	made := &fetcher{slots: make(chan struct{}, fetchesAtOnce)}
	if client != nil {
		made.client = *client
	}
	made.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return made
}

// statusError is an answer other than 200.
type statusError int

func (s statusError) Error() string { return fmt.Sprintf("fetch: status %d", int(s)) }

// fetch returns the body at address, sending the bearer token if there is one. Errors omit the address, which may
// hold a token or an ID.
func (f *fetcher) fetch(ctx context.Context, address, bearer string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	select {
	case f.slots <- struct{}{}:
		defer func() { <-f.slots }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, errors.New("address is not valid")
	}
	if bearer != "" {
		request.Header.Set("Authorization", "Bearer "+bearer)
	}
	response, err := f.client.Do(request)
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	if err != nil {
		return nil, fmt.Errorf("fetch: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, statusError(response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, fetchBytes))
}
