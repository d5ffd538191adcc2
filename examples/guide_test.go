package examples_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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

const guide = "../docs/service.md"

// blocksOf returns the blocks of one language on a page.
func blocksOf(t *testing.T, page, language string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, match[1])
	}
	require.NotEmpty(t, blocks, page)
	return blocks
}

// buildShop does what a reader does: it saves each file of the guide, and adds each other block to the README's main. It
// returns the program, and what replaces the guide's addresses by free ones.
func buildShop(t *testing.T) (built string, addresses *strings.Replacer) {
	t.Helper()
	var pairs []string
	for _, address := range []string{"localhost:8080", "localhost:8000", "localhost:8001"} {
		free, err := net.Listen("tcp", "127.0.0.1:0") // held during the build, so that no other test takes it
		require.NoError(t, err)
		defer free.Close()
		pairs = append(pairs, address, free.Addr().String())
	}
	const run = "\tif err := s.Run("
	files := []string{firstProgram(t)}
	for _, block := range blocksOf(t, guide, "go") {
		switch {
		case !strings.HasPrefix(block, "package "):
			files[0] = strings.Replace(files[0], run, block+run, 1)
		case !strings.Contains(block, `"testing"`): // the test runs in examples/guide
			files = append(files, block)
		}
	}
	folder := t.TempDir()
	built, addresses = filepath.Join(folder, "shop"), strings.NewReplacer(pairs...)
	build := []string{"go", "build", "-o", built}
	for i, code := range files {
		file := filepath.Join(folder, fmt.Sprintf("step%d.go", i))
		require.NoError(t, os.WriteFile(file, []byte(addresses.Replace(code)), 0o600))
		build = append(build, file)
	}
	output(t, nil, build...)
	return built, addresses
}

func TestFirst_BillsCreditsAndChargesAfterTheStepsOfTheGuide(t *testing.T) {
	t.Parallel()
	dsn := pgtest.Empty(t)
	pool, err := pgxpool.New(t.Context(), dsn)
	require.NoError(t, err)
	defer pool.Close()
	built, addresses := buildShop(t)
	service := child.Command(t.Context(), built, "ONCEBOX_POSTGRES_DSN="+dsn)
	require.NoError(t, service.Start())
	awaitPage(t, addresses.Replace("http://localhost:8080/ready"), "")

	statements := slices.Concat(blocksOf(t, "../README.md", "sql"), blocksOf(t, guide, "sql"))
	_, err = pool.Exec(t.Context(), strings.Join(statements, "")) // one transaction, so no message comes before its table
	require.NoError(t, err)
	orders := addresses.Replace("http://localhost:8000/orders")
	first := placeOrder(t, orders, "cents=700", http.StatusOK)
	require.Equal(t, first, placeOrder(t, orders, "cents=700", http.StatusOK))
	placeOrder(t, orders, "cents=800", http.StatusUnprocessableEntity)

	for query, want := range map[string]string{
		`SELECT string_agg(cents::text, ' ' ORDER BY cents) FROM invoice`: "-250 700 1250",
		`SELECT string_agg(receipt, ' ' ORDER BY receipt) FROM payment`:   "paid-1250 paid-700",
		`SELECT string_agg(class, ' ') FROM oncebox.dead_letter`:          "key_reused",
	} {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			var got string
			require.NoError(c, pool.QueryRow(t.Context(), query).Scan(&got))
			require.Equal(c, want, got)
		}, 2*time.Minute, 50*time.Millisecond, query)
	}
	require.NoError(t, service.Process.Signal(syscall.SIGTERM))
	require.NoError(t, service.Wait())
}

// placeOrder posts a form with the headers of the guide's curl, and returns the answer's body.
func placeOrder(t *testing.T, url, form string, status int) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(form))
	require.NoError(t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, header := range regexp.MustCompile(`-H '([\w-]+): ([^']+)'`).FindAllStringSubmatch(strings.Join(blocksOf(t, guide, "sh"), ""), -1) {
		request.Header.Set(header[1], header[2])
	}
	answer, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Equal(t, status, answer.StatusCode, "%s", body)
	return string(body)
}
