package examples_test

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// firstProgram returns the program that a new user pastes: the first block of Go in the README.
func firstProgram(t *testing.T) string {
	t.Helper()
	const file = "../README.md"
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	_, block, found := strings.Cut(string(text), "```go\n")
	require.True(t, found, "%s has no block of Go", file)
	block, _, _ = strings.Cut(block, "```")
	return block
}

// pasted writes a program outside the repository, where it can import nothing internal. Each edit is a text that the
// program has once, and its replacement.
func pasted(t *testing.T, program string, edits map[string]string) (file string) {
	t.Helper()
	for old, replacement := range edits {
		require.Equal(t, 1, strings.Count(program, old), old)
		program = strings.Replace(program, old, replacement, 1)
	}
	file = filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(file, []byte(program), 0o600))
	return file
}

func TestFirst_HasAtMost35LinesOfCode(t *testing.T) {
	t.Parallel()
	lines := 0
	for line := range strings.Lines(firstProgram(t)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "//") {
			lines++
		}
	}
	require.LessOrEqual(t, lines, 35)
}

func TestFirst_BillsAnOrderOnceOnAnEmptyDatabaseAndStopsCleanly(t *testing.T) {
	t.Parallel()
	built, dsn := filepath.Join(t.TempDir(), "first"), pgtest.Empty(t)
	free, err := net.Listen("tcp", "127.0.0.1:0") // held during the build, so that no other test takes it
	require.NoError(t, err)
	defer free.Close()
	address := free.Addr().String()
	output(t, nil, "go", "build", "-o", built, pasted(t, firstProgram(t), map[string]string{`"localhost:8080"`: `"` + address + `"`}))
	pool, err := pgxpool.New(t.Context(), dsn)
	require.NoError(t, err)
	defer pool.Close()
	_, err = pool.Exec(t.Context(), `CREATE TABLE invoice (order_id text, cents bigint)`)
	require.NoError(t, err)

	service := child.Command(t.Context(), built, "ONCEBOX_POSTGRES_DSN="+dsn)
	require.NoError(t, free.Close())
	require.NoError(t, service.Start())
	awaitPage(t, "http://"+address+"/ready", "")
	for range 2 {
		_, err = pool.Exec(t.Context(), `INSERT INTO watermill_orders (payload) VALUES ('{"order_id": "o1", "cents": 1250}')`)
		require.NoError(t, err)
	}
	awaitPage(t, "http://"+address+"/metrics", `oncebox_\w+\{[^}]*"duplicate"[^}]*\} 1\n`)
	require.NoError(t, service.Process.Signal(syscall.SIGTERM))
	require.NoError(t, service.Wait())

	for query, want := range map[string]string{
		`SELECT string_agg(order_id || ' ' || cents, ', ') FROM invoice`:                 "o1 1250",
		`SELECT string_agg(convert_from(payload, 'UTF8'), ', ') FROM watermill_invoices`: `{"order_id":"o1"}`,
	} {
		var got string
		require.NoError(t, pool.QueryRow(t.Context(), query).Scan(&got), query)
		require.Equal(t, want, got)
	}
}

// awaitPage waits until a URL answers 200 with a body that matches the pattern.
func awaitPage(t *testing.T, url, pattern string) {
	t.Helper()
	client := http.Client{Timeout: time.Minute}
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		answer, err := client.Get(url)
		require.NoError(t, err)
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, answer.StatusCode)
		require.Regexp(t, pattern, string(body))
	}, 2*time.Minute, 50*time.Millisecond, url)
}

func TestFirst_ChangesToKafkaWithOneImportAndOneLine(t *testing.T) {
	t.Parallel()
	file := pasted(t, firstProgram(t), map[string]string{
		`"github.com/oncebox/oncebox/broker/sqlqueue"`: `"github.com/oncebox/oncebox/broker/kafka"`,
		`sqlqueue.Broker{Create: true}`:                `kafka.Broker{Addresses: "localhost:9092", Create: true}`,
	})
	compiled := output(t, nil, "go", "list", "-export", "-f", "{{.Export}}", file) // compiles, and saves the linking
	require.FileExists(t, strings.TrimSpace(compiled))
}

func TestFirst_LinksNoClientOfAnotherBroker(t *testing.T) {
	t.Parallel()
	linked := output(t, nil, "go", "list", "-deps", pasted(t, firstProgram(t), nil))
	require.Contains(t, linked, "github.com/jackc/pgx/v5\n")
	require.NotRegexp(t, `(?i)kafka|franz-go|sarama|nats|rabbitmq|amqp|redis`, linked)
}
