package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// So many users take turns, and each places ordersOfUser. That stays below the default limit of new keys.
const users, ordersOfUser = 200, 50

// addClients serves an endpoint on loopback, with a client for each worker.
func addClients(endpoint func(*turn) http.Handler) func(*turn, *message.Router) error {
	return func(t *turn, _ *message.Router) error {
		server := httptest.NewServer(endpoint(t))
		clients := make([]http.Client, t.workers)
		for i := range clients {
			clients[i].Transport = new(http.Transport)
		}
		t.run = func(ctx context.Context) error {
			<-ctx.Done()
			server.Close()
			return nil
		}
		t.post = func(ctx context.Context, first, count int) error {
			var sent atomic.Int64
			var posting errgroup.Group
			for i := range clients {
				posting.Go(func() (err error) {
					for n := int(sent.Add(1)); n <= count && err == nil; n = int(sent.Add(1)) {
						err = t.postOrder(ctx, &clients[i], server.URL, first+n-1)
					}
					return err
				})
			}
			return posting.Wait()
		}
		return nil
	}
}

func (t *turn) postOrder(ctx context.Context, client *http.Client, url string, n int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(payloadOf(fmt.Sprint("order-", n))))
	if err != nil {
		return err
	}
	request.Header = http.Header{
		httpguard.DefaultHeader: {dedup.RandomMessageID()}, "Content-Type": {"application/json"}, "User": {fmt.Sprint(n/(users*ordersOfUser)*users + n%users)},
	}
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	body, err := io.ReadAll(answer.Body)
	if err = errors.Join(err, answer.Body.Close()); err != nil || answer.StatusCode != http.StatusCreated {
		return errors.Join(err, fmt.Errorf("%s: %s", answer.Status, body))
	}
	t.committed()
	return nil
}

// place inserts the order of a request, and returns the answer.
func place(r *http.Request, tx pgx.Tx) ([]byte, error) {
	var o order
	var id int64
	err := json.NewDecoder(r.Body).Decode(&o)
	if err == nil {
		err = tx.QueryRow(r.Context(), insertInvoice+` RETURNING id`, o.ID, o.Cents, o.Note).Scan(&id)
	}
	return fmt.Appendf(nil, `{"id":%d}`, id), err
}

// placeAndClaim is the least that any guard must do. It compares nothing, and limits nothing.
func placeAndClaim(r *http.Request, tx pgx.Tx) ([]byte, error) {
	answer, err := place(r, tx)
	if err == nil {
		_, err = tx.Exec(r.Context(), `INSERT INTO answer VALUES ($1, $2)`, r.Header.Get(httpguard.DefaultHeader), answer)
	}
	return answer, err
}

func respond(w http.ResponseWriter, answer []byte, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write(answer)
}

func inTransaction(handle func(*http.Request, pgx.Tx) ([]byte, error)) func(*turn) http.Handler {
	return func(t *turn) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var answer []byte
			err := pgx.BeginFunc(r.Context(), t.pool, func(tx pgx.Tx) (err error) {
				answer, err = handle(r, tx)
				return err
			})
			respond(w, answer, err)
		})
	}
}

func userOf(r *http.Request) (string, error) { return r.Header.Get("User"), nil }

func transactional(newKeys int) func(*turn) http.Handler {
	return func(t *turn) http.Handler {
		return t.service().Endpoint(httpguard.Config{Name: "orders", Scope: userOf, NewKeys: newKeys}, func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
			answer, err := place(r, tx)
			respond(w, answer, err)
		})
	}
}

func leased(t *turn) http.Handler {
	config := httpguard.Config{Name: "orders", Scope: userOf, Recovery: consumer.SafeToRepeat(time.Hour)}
	return t.service().Guard(config, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		respond(w, []byte(`{}`), consumer.Settle(r.Context(), func(ctx context.Context) error {
			tx, err := postgres.TxFrom(ctx)
			if err == nil {
				_, err = place(r.WithContext(ctx), tx)
			}
			return err
		}))
	}))
}
