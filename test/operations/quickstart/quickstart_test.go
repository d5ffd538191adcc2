//go:build !nokafka

package quickstart_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/test/env/kafkad"
)

const (
	page     = "../../../docs/quickstart.md"
	patience = 3 * time.Minute
)

// reader has a terminal, and the blocks of the page that are still to come.
type reader struct {
	t      *testing.T
	blocks [][]string // each with its language at 1, and its text at 2
	// bin is first in PATH. dsn and kafka are what the reader exports.
	bin, dsn, kafka string
}

// next returns the next block, which must be of that language.
func (r *reader) next(language string) string {
	r.t.Helper()
	require.NotEmpty(r.t, r.blocks)
	block := r.blocks[0]
	r.blocks = r.blocks[1:]
	require.Equal(r.t, language, block[1], block[2])
	return block[2]
}

func (r *reader) command(script string, variables ...string) *exec.Cmd {
	command := child.Command(r.t.Context(), "bash", append([]string{
		"PATH=" + r.bin + ":" + os.Getenv("PATH"), "ONCEBOX_POSTGRES_DSN=" + r.dsn, "ONCEBOX_KAFKA_BROKERS=" + r.kafka,
	}, variables...)...)
	command.Args = append(command.Args, "-e", "-o", "pipefail", "-c", script)
	return command
}

// typeIn runs lines in the shell, and returns their standard output.
func (r *reader) typeIn(script string) string {
	r.t.Helper()
	printed, err := r.command(script).Output()
	require.NoError(r.t, err, "%s\n%s", script, printed)
	return string(printed)
}

// start runs the block that starts the service. The program is built already, from this tree.
func (r *reader) start(block string, variables ...string) *child.Process {
	r.t.Helper()
	require.Contains(r.t, block, "go run .")
	script := strings.NewReplacer("go mod init shop && go mod tidy", "", "go run .", "exec shop").Replace(block)
	service, err := child.Start(r.command(script, variables...))
	require.NoError(r.t, err)
	r.t.Cleanup(func() { service.End(syscall.SIGKILL) })
	return service
}

// psql runs statements as the database's owner, and returns the first value of the last.
func (r *reader) psql(statements string) (value string) {
	r.t.Helper()
	conn, err := pgx.Connect(r.t.Context(), r.dsn)
	require.NoError(r.t, err)
	defer conn.Close(r.t.Context())
	results, err := conn.PgConn().Exec(r.t.Context(), statements).ReadAll()
	require.NoError(r.t, err, statements)
	if rows := results[len(results)-1].Rows; len(rows) > 0 {
		return string(rows[0][0])
	}
	return ""
}

// awaitInvoices waits until the metrics count so many duplicates, and then wants these invoices.
func (r *reader) awaitInvoices(listen, duplicates, want string) {
	r.t.Helper()
	counted := regexp.MustCompile(`(?m)^idempotency_duplicates_blocked_total\{consumer="billing"\} ` + duplicates + `$`)
	await.True(r.t, patience, 50*time.Millisecond, func() bool {
		answer, err := http.Get("http://" + listen + "/metrics")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		return err == nil && counted.Match(body)
	}, "waiting for %s duplicates", duplicates)
	require.Equal(r.t, want, r.psql(`SELECT string_agg(order_id || ' ' || cents, ', ' ORDER BY order_id) FROM invoice`))
}

// certificate writes httptest's key and certificate for loopback into one file.
func certificate(t *testing.T) string {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "kafka.pem")
	require.NoError(t, os.WriteFile(file, append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})...), 0o600))
	return file
}

func TestQuickStart_BillsOnceAndPublishesAlsoWithTLSAndALogin(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	_, steps, _ := strings.Cut(string(text), "\n## 1. ") // the test brings its own servers
	trusted := certificate(t)
	cluster, err := kafkad.Start(t.Context(), kafkad.Config{Dir: t.TempDir(), Guarded: true, Certificate: trusted})
	require.NoError(t, err)
	t.Cleanup(cluster.Kill)
	r := &reader{t: t, bin: t.TempDir(), dsn: pgtest.Empty(t), kafka: cluster.Address(), blocks: regexp.MustCompile("(?s)```(\\w+)\n(.*?)```").FindAllStringSubmatch(steps, -1)}
	require.NoError(t, kafkad.WriteScripts(t.Context(), r.bin))
	require.NoError(t, child.Build(t.Context(), "-o", r.bin+"/", "github.com/oncebox/oncebox/cmd/oncebox"))

	r.typeIn(r.next("sh"))
	r.psql(r.next("sql"))

	free, err := net.Listen("tcp", "127.0.0.1:0") // held during the build, so that no other test takes it
	require.NoError(t, err)
	defer free.Close()
	listen, program := free.Addr().String(), filepath.Join(t.TempDir(), "main.go")
	require.NoError(t, os.WriteFile(program, []byte(strings.Replace(r.next("go"), "localhost:8080", listen, 1)), 0o600))
	require.NoError(t, child.Build(t.Context(), "-o", filepath.Join(r.bin, "shop"), program))
	require.NoError(t, free.Close())
	service := r.start(r.next("sh"))

	send, read := r.next("sh"), r.next("sh")
	r.typeIn(send)
	r.awaitInvoices(listen, "1", "o1 1250")
	event := r.next("json")
	require.Equal(t, event, r.typeIn(read))
	require.Regexp(t, `\bname:Invoiced\b.*\to1\t`, r.typeIn(strings.TrimSpace(read)+" --formatter-property print.headers=true --formatter-property print.key=true"))
	require.Contains(t, r.typeIn("printf o1 | oncebox story"), "billing")
	service.End(syscall.SIGTERM)

	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Address()))
	require.NoError(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "shop", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "secret"}})
	require.NoError(t, err)
	r.typeIn(r.next("sh"))

	// From here on, the service also has only the role that the checklist gives it.
	role := "shop_" + strings.ToLower(rand.Text()[:10])
	r.psql("CREATE ROLE " + role + " LOGIN PASSWORD 'secret'; GRANT INSERT ON invoice TO " + role + ";" + r.typeIn("oncebox migrate grants --role "+role))
	defer r.psql("DROP OWNED BY " + role + "; DROP ROLE " + role)
	asRole, err := url.Parse(r.dsn)
	require.NoError(t, err)
	asRole.User = url.UserPassword(role, "secret")
	service = r.start(r.next("sh"), "ONCEBOX_KAFKA_BROKERS="+cluster.Guarded(), "SSL_CERT_FILE="+trusted, "ONCEBOX_POSTGRES_DSN="+asRole.String())
	defer service.End(syscall.SIGTERM)
	require.Empty(t, r.blocks)

	r.typeIn(strings.ReplaceAll(send, "o1", "o2"))
	r.awaitInvoices(listen, "1", "o1 1250, o2 1250")
	events := r.typeIn(strings.Replace(read, "--max-messages 1", "--max-messages 2", 1))
	require.ElementsMatch(t, strings.Fields(event+strings.ReplaceAll(event, "o1", "o2")), strings.Fields(events))
}
