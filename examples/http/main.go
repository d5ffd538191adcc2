// Command http takes orders by HTTP and bills each once, however often its client sends it.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/examples/internal/shop"
	"github.com/oncebox/oncebox/store/postgres"
)

func main() {
	listen := flag.String("listen", "", "serve on this address, for curl; by default a built-in client sends requests")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *listen, os.Stdout)
	stop()
	if err != nil {
		log.Fatalln("http:", err)
	}
}

func run(ctx context.Context, listen string, out io.Writer) error {
	books, err := shop.Open(ctx, "http", "ONCEBOX_POSTGRES_DSN", noOrders)
	if err != nil {
		return err
	}
	defer books.Close()

	st, err := postgres.New(books.Pool, postgres.Config{Schema: books.Schema})
	if err != nil {
		return err
	}
	guard, err := httpguard.New(st, httpguard.Config{
		Name:     "orders",
		Scope:    signedIn,
		Recovery: consumer.SafeToRepeat(24 * time.Hour), // bill only writes through consumer.Settle
	})
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /orders", guard.Middleware(slowly(bill)))
	mux.HandleFunc("GET /orders/answer", guard.Lookup)

	port, err := net.Listen("tcp", cmp.Or(listen, "127.0.0.1:0"))
	if err != nil {
		return err
	}
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if listen == "" {
		go server.Serve(port)
		defer server.Close()
		return play(ctx, "http://"+port.Addr().String(), books, out)
	}
	if err := server.Serve(port); ctx.Err() == nil {
		return err
	}
	return nil
}

// signedIn returns the user who owns the key. Use your real authentication here: a client that can choose this name can
// read other users' answers.
func signedIn(r *http.Request) (string, error) {
	user, password, _ := r.BasicAuth()
	if subtle.ConstantTimeCompare([]byte(password), []byte("secret")) == 0 {
		return "", errors.New("password is wrong")
	}
	return user, nil
}

// bill writes the invoice in the transaction that records the answer: both commit, or neither.
func bill(w http.ResponseWriter, r *http.Request) {
	order := rand.Text()
	err := consumer.Settle(r.Context(), func(ctx context.Context) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, order)
		return err
	})
	if err != nil {
		http.Error(w, "not billed", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	fmt.Fprintf(w, "{\"order\": %q}\n", order)
}
