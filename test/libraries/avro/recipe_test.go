package avro_test

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/oncebox/oncebox/dedup"
)

func fromAvro[T any](registry *sr.Client, ours *avro.Schema) func([]byte) (T, error) {
	var schemas sync.Map
	return func(payload []byte) (value T, err error) {
		id, body, err := new(sr.ConfluentHeader).DecodeID(payload)
		if err != nil {
			return value, err
		}
		cached, _ := schemas.Load(id)
		schema, known := cached.(*avro.Schema)
		if !known {
			found, err := registry.SchemaByID(context.Background(), id)
			if answer, ok := errors.AsType[*sr.ResponseError](err); ok && answer.StatusCode == http.StatusNotFound {
				return value, err
			}
			if err != nil {
				return value, dedup.NotNow(err)
			}
			if schema, err = avro.Parse(found.Schema); err != nil {
				return value, err
			}
			if schema, err = avro.Resolve(schema, ours); err != nil {
				return value, err
			}
			schemas.Store(id, schema)
		}
		_, err = schema.Decode(body, &value)
		return value, err
	}
}
