package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/examples/internal/shop"
)

// The client's keys, one for each order. A real client generates them randomly.
const (
	first  = "8e03978e-40d5-43e8-bc93-6894a57f9324"
	second = "c2b5a7f0-1d3e-4f6a-9b8c-7e5d4c3b2a19"
)

// play simulates a client that retries because it got no answer, or did not wait for it.
func play(ctx context.Context, address string, books *shop.Books, out io.Writer) error {
	book, lamp := `{"item": "book"}`, `{"item": "lamp"}`
	for _, c := range []struct{ title, key, body string }{
		{"first try", first, book},
		{"the same again", first, book},
		{"same key, other order", first, lamp},
		{"without a key", "", book},
	} {
		said, err := post(ctx, address+"/orders", c.key, c.body)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "%-22s %s\n", c.title, said)
	}

	// A double click: the second request arrives while the first is running, and waits for its answer.
	type answer struct {
		said string
		err  error
	}
	answers := make(chan answer, 2)
	for range cap(answers) {
		go func() {
			said, err := post(ctx, address+"/orders?takes=1s", second, lamp)
			answers <- answer{said, err}
		}()
	}
	var clicks []string
	for range cap(answers) {
		one := <-answers
		if one.err != nil {
			return one.err
		}
		clicks = append(clicks, one.said)
	}
	slices.SortFunc(clicks, func(a, b string) int { return len(a) - len(b) }) // the replayed one last
	fmt.Fprintf(out, "%-22s %s\n%-22s %s\n", "double click", clicks[0], "", clicks[1])

	var invoices int
	if err := books.Pool.QueryRow(ctx, `SELECT count(*) FROM invoice`).Scan(&invoices); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "RESULT requests=6 invoices=%d\n", invoices)
	return err
}

// post returns the status and the body, and whether it is an earlier answer.
func post(ctx context.Context, url, key, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.SetBasicAuth("ada", "secret")
	r.Header.Set("Content-Type", "application/json")
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	said, err := io.ReadAll(answer.Body)
	replayed := ""
	if answer.Header.Get("Idempotent-Replayed") == "true" {
		replayed = "replayed "
	}
	return fmt.Sprintf("%d %s%s", answer.StatusCode, replayed, strings.TrimSpace(string(said))), err
}

// slowly lets a request say how long it takes, so that you can try again meanwhile.
func slowly(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		takes, _ := time.ParseDuration(r.URL.Query().Get("takes"))
		select {
		case <-time.After(takes):
			next(w, r)
		case <-r.Context().Done():
			http.Error(w, "took too long", http.StatusServiceUnavailable)
		}
	})
}

// noOrders publishes nothing: orders come from clients, and there is no broker.
func noOrders(context.Context, *shop.Books) error { return nil }
