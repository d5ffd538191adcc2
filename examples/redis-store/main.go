// Command redis-store guards an endpoint with Redis as its only store. Ten payments arrive five times each, all at once, and
// each is charged once. It needs ONCEBOX_REDIS_URL.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"

	goredis "github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/store/redis"
)

// charges stands for a payment provider. It counts them by order.
var (
	mu      sync.Mutex
	charges = make(map[string]int)
)

func charge(w http.ResponseWriter, r *http.Request) {
	mu.Lock()
	defer mu.Unlock()
	charges[r.FormValue("order")]++
	w.WriteHeader(http.StatusCreated)
	fmt.Fprintln(w, "receipt", rand.Text())
}

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatalln("redis-store:", err)
	}
}

func run(ctx context.Context) error {
	options, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	if err != nil {
		return err
	}
	client := goredis.NewClient(options)
	defer client.Close()
	// This server has no replica, and flushes each write. With replicas, choose ByReplicas(n).
	st, err := redis.New(client, redis.Config{Keeps: redis.ByService, Prefix: "example"})
	if err != nil {
		return err
	}
	guard, err := httpguard.New(st, httpguard.Config{
		Name:     "charges",
		Scope:    httpguard.Everyone, // with users, return the one who is signed in
		Recovery: consumer.Manual(),  // if a process dies while it charges, an operator decides
	})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /charges", guard.Middleware(http.HandlerFunc(charge)))
	server := httptest.NewServer(mux) // a real service calls http.ListenAndServe
	defer server.Close()
	return play(ctx, server.URL)
}

// play sends the payments like clients that retry, and counts the charges.
func play(ctx context.Context, url string) error {
	const orders, copies = 10, 5
	var clients errgroup.Group
	for order := range orders {
		key := rand.Text()
		for range copies {
			clients.Go(func() error { return pay(ctx, url, key, order) })
		}
	}
	if err := clients.Wait(); err != nil {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	doubled := 0
	for _, times := range charges {
		doubled += times - 1
	}
	fmt.Printf("RESULT store=redis requests=%d lost=%d doubled=%d\n", orders*copies, orders-len(charges), doubled)
	return nil
}

func pay(ctx context.Context, url, key string, order int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/charges", strings.NewReader(fmt.Sprint("order=", order)))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Idempotency-Key", key)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusCreated {
		return fmt.Errorf("order %d: %s: %s", order, response.Status, answer)
	}
	return err
}
