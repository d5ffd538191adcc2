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
	"slices"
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

// doorKinds are handlers of messages, and from "unguarded" on endpoints. Each is compared with the first of its sort.
var doorKinds = []kind{
	{key: "decoding", name: "plain handler that decodes the JSON", share: 1, add: addDecoding},
	{key: "typed", name: "Handle", share: 1, add: addTyped(1, handleEach)},
	{key: "typedbatch", name: "Handle, Batch: 100", share: 4, add: addTyped(100, handleEach)},
	{key: "typedcopy", name: "HandleAll with COPY, Batch: 1000", share: 12, add: addTyped(1000, handleAll)},
	{key: "unguarded", name: "endpoint in a transaction, without a guard", share: 1, add: addClients(inTransaction(place))},
	{key: "byhand", name: "the same, with a claim and an answer inserted by hand", share: 1, add: addClients(inTransaction(placeAndClaim))},
	{key: "endpoint", name: "Endpoint", share: 1, add: addClients(transactional(0))},
	{key: "unlimited", name: "Endpoint, NewKeys: -1", share: 1, add: addClients(transactional(-1))},
	{key: "leased", name: "Guard, with the row in Settle", share: 1, add: addClients(leased)},
}

// reportDoor prints a table for each sort, and the line that programs read.
func reportDoor(out io.Writer, results []*result) error {
	endpoints := slices.IndexFunc(results, func(r *result) bool { return r.kind.key == "unguarded" })
	line, lost, doubled := "DOOR", 0, 0
	for _, sort := range [][]*result{results[:max(endpoints, 0)], results[max(endpoints, 0):]} {
		if err := report(out, sort); err != nil {
			return err
		}
		for _, r := range sort {
			if slices.Contains([]string{"typed", "typedbatch", "typedcopy", "endpoint"}, r.kind.key) {
				line += fmt.Sprintf(" %s=%.2f", r.kind.key, r.over(sort[0]))
			}
			lostHere, doubledHere := r.books()
			lost, doubled = lost+lostHere, doubled+doubledHere
		}
	}
	_, err := fmt.Fprintf(out, "\n%s lost=%d doubled=%d\n", line, lost, doubled)
	return err
}

// ordersOfUser stays below the default limit of new keys.
const ordersOfUser = 50

// addClients serves an endpoint on loopback. It has as many clients as a topic has partitions.
func addClients(endpoint func(*turn) http.Handler) func(*turn, *message.Router) error {
	return func(t *turn, _ *message.Router) error {
		t.run = func(ctx context.Context) error {
			server := httptest.NewServer(endpoint(t))
			defer server.Close()
			var sent atomic.Int64
			var clients errgroup.Group
			for range t.partitions {
				clients.Go(func() (err error) {
					client := &http.Client{Transport: new(http.Transport)}
					for n := sent.Add(1); n <= int64(t.messages) && err == nil; n = sent.Add(1) {
						err = t.post(ctx, client, server.URL, int(n))
					}
					return err
				})
			}
			return clients.Wait()
		}
		return nil
	}
}

func (t *turn) post(ctx context.Context, client *http.Client, url string, n int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(payloadOf(fmt.Sprint("order-", n))))
	if err != nil {
		return err
	}
	request.Header = http.Header{
		httpguard.DefaultHeader: {dedup.RandomMessageID()}, "Content-Type": {"application/json"}, "User": {fmt.Sprint(n % (1 + t.messages/ordersOfUser))},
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
		_, err = tx.Exec(r.Context(), `INSERT INTO `+schema+`.answer VALUES ($1, $2)`, r.Header.Get(httpguard.DefaultHeader), answer)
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
