package dynamodb_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/storetest"
)

// rightless answers as IAM does to each request that names a table.
type rightless struct {
	sdk.HTTPClient
	table string
}

func (r rightless) Do(request *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(request.Body)
	if request.Body = io.NopCloser(bytes.NewReader(body)); err == nil && !bytes.Contains(body, []byte(r.table)) {
		return r.HTTPClient.Do(request)
	}
	answer := strings.NewReader(`{"__type":"com.amazon.coral.service#AccessDeniedException","Message":"not authorized"}`)
	return &http.Response{StatusCode: http.StatusBadRequest, Header: http.Header{}, Body: io.NopCloser(answer), Request: request}, err
}

func (b *bed) troubles() storetest.Troubles {
	on := func(t *testing.T, table string, more ...func(*sdk.Options)) storetest.Backend {
		st, err := dynamodb.New(connect(t, b.wire, append(more, dynamodb.Guard)...), dynamodb.Config{Table: table})
		require.NoError(t, err)
		write := func(ctx context.Context, value string) error { return dynamodb.Add(ctx, b.entry(value)) }
		return storetest.Backend{Inbox: st, Records: st, Write: write, Read: b.another().read}
	}
	denying := func(table string) func(*testing.T) storetest.Backend {
		return func(t *testing.T) storetest.Backend {
			return on(t, b.config.Table, func(o *sdk.Options) { o.HTTPClient = rightless{o.HTTPClient, table} })
		}
	}
	cutting := func(table string) func(*testing.T) storetest.Backend {
		return func(t *testing.T) storetest.Backend {
			b.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
				return map[bool]dynamotest.Fault{true: dynamotest.Unsent}[bytes.Contains(asked.Body, []byte(table))]
			})
			return on(t, b.config.Table)
		}
	}
	return storetest.Troubles{
		Rejected: func(t *testing.T) storetest.Backend {
			made := on(t, b.config.Table)
			made.Write = func(ctx context.Context, value string) error {
				return dynamodb.Add(ctx, b.entry(value), b.impossible())
			}
			return made
		},
		Denied: denying(*b.books), Disconnected: cutting(*b.books), Unprivileged: denying(b.config.Table), Unreachable: cutting(b.config.Table),
		Unprepared: func(t *testing.T) storetest.Backend { return on(t, b.config.Table+"-missing") },
		Incomplete: func(t *testing.T) storetest.Backend {
			b.wire.Edit(func(_ dynamotest.Request, answer []byte) []byte {
				return bytes.ReplaceAll(answer, []byte(`"list1"`), []byte(`"other"`))
			})
			return on(t, b.config.Table)
		},
	}
}
