package webhook

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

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
