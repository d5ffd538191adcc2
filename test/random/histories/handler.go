package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

var errBroken = dedup.Permanent(errors.New("bug"))

// fail returns the error that the story has in store for a run.
func (p program) fail(ctx context.Context) error {
	id, _, _ := strings.Cut(oncebox.MessageFrom(ctx).UUID, ".")
	if _, flaky := p.life.flaky.LoadAndDelete(id); flaky {
		return dedup.NoEffect(errors.New("try again"))
	}
	if _, broken := p.life.broken.Load(id); broken {
		return errBroken
	}
	return nil
}

// answering is a provider in memory that has one status for all requests.
type answering int

func (a answering) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: int(a), Header: http.Header{}, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

// call is the first half of a leased handler. That of a broken intent has an unknown outcome.
func (p program) call(ctx context.Context) error {
	status, failure := http.StatusOK, p.fail(ctx)
	if errors.Is(failure, errBroken) {
		status, failure = http.StatusServiceUnavailable, errors.New("provider is down")
	} else if failure != nil {
		return failure
	}
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{Base: answering(status)})
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://provider.invalid/charges", strings.NewReader("amount=1"))
	if err != nil {
		return err
	}
	answer, err := transport.RoundTrip(request)
	if err == nil {
		err = errors.Join(failure, answer.Body.Close())
	}
	return provider.Mark(ctx, err)
}

const insertEffect = `INSERT INTO effect (uuid, deployment, kind, id, account, cents) VALUES ($1, $2, $3, $4, $5, $6)`

func (p program) book(ctx context.Context, tx pgx.Tx, kind string, value any) error {
	field := func(name string) any { return reflect.ValueOf(value).FieldByName(name).Interface() }
	_, err := tx.Exec(ctx, insertEffect, oncebox.MessageFrom(ctx).UUID, p.name, kind, field("ID"), field("Account"), field("Cents"))
	if err == nil && p.life.inShards() {
		err = oncebox.Publish(ctx, "booked", value)
	}
	return err
}
