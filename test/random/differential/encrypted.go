package main

import (
	"context"
	"errors"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
)

var keys = sync.OnceValue(func() *sealed.Keys {
	made, err := sealed.New()
	if err != nil {
		panic(err) // there is no randomness
	}
	return made
})

// To run the test on a release without encryption, empty this file.
func init() {
	encrypted := []*option{{part: part{name: "encrypted"}, percent: 25, wire: func(w *wiring) { w.store.Encryption, w.reveal = keys(), decryptOutbox }}}
	options, allOptions = append(options, encrypted...), append(allOptions, encrypted...)
	operatorConfig.Encryption = store.DecryptOnly(keys())
}

// decryptOutbox rewrites a topic's messages in clear, for the statements that read them.
func decryptOutbox(ctx context.Context, b *bed, topic string) error {
	var batch pgx.Batch
	var number int64
	var id, key string
	var inClear bool
	var stored []byte
	rows, _ := b.pool.Query(ctx, `SELECT id, message_id, coalesce(ordering_key, ''), jsonb_typeof(headers) = 'object', payload FROM oncebox.outbox WHERE topic = $1`, topic)
	_, err := pgx.ForEachRow(rows, []any{&number, &id, &key, &inClear, &stored}, func() error {
		if inClear {
			return errors.New("a message is stored in clear")
		}
		headers, payload, err := seal.OpenMessage(keys(), seal.Outbox(id, topic, key), stored)
		batch.Queue(`UPDATE oncebox.outbox SET headers = coalesce($2, '{}'::jsonb), payload = $3 WHERE id = $1`, number, headers, payload)
		return err
	})
	if err != nil {
		return err
	}
	return b.pool.SendBatch(ctx, &batch).Close()
}
