package items_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/redis"
)

const (
	patience = 2 * time.Minute
	glance   = 20 * time.Millisecond
)

// scratch is a folder that lasts as long as the tests.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "services"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	status := m.Run()
	_ = os.RemoveAll(scratch)
	os.Exit(status)
}

// built returns a function that builds the command for a kind of store once, and returns its path.
func built(kind string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		path := filepath.Join(scratch, kind)
		return path, child.Build(context.Background(), "-o", path, "../../../cmd/"+kind+"/oncebox")
	})
}

var redisCommand, dynamoCommand = built("redis"), built("dynamodb")

// operator runs a command with an environment.
type operator struct {
	t    *testing.T
	path func() (string, error)
	env  []string
	keys *sealed.Keys
}

func operatorOf(t *testing.T, path func() (string, error), env ...string) operator {
	keys, err := sealed.New()
	require.NoError(t, err)
	return operator{t, path, append(env, "ONCEBOX_OPERATOR=test"), keys}.withKeys(keys)
}

func (o operator) with(env ...string) operator {
	o.env = slices.Concat(o.env, env)
	return o
}

func (o operator) withKeys(keys *sealed.Keys) operator {
	keyset, err := keys.Reveal()
	require.NoError(o.t, err)
	return o.with(sealed.DefaultVariable + "=" + keyset)
}

func (o operator) command(args ...string) *exec.Cmd {
	path, err := o.path()
	require.NoError(o.t, err)
	command := exec.CommandContext(o.t.Context(), path, args...)
	command.Env = o.env
	return command
}

// run expects an exit status, and returns the output.
func (o operator) run(status int, args ...string) string {
	o.t.Helper()
	command := o.command(args...)
	out, _ := command.CombinedOutput()
	require.Equal(o.t, status, command.ProcessState.ExitCode(), "oncebox %v:\n%s", args, out)
	return string(out)
}

// console returns the first page of `oncebox console`.
func (o operator) console() string {
	command := o.command("console")
	out, err := command.StdoutPipe()
	require.NoError(o.t, err)
	require.NoError(o.t, command.Start())
	defer func() { _, _ = command.Process.Kill(), command.Wait() }()
	link, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(o.t, err)
	jar, err := cookiejar.New(nil)
	require.NoError(o.t, err)
	request, err := http.NewRequestWithContext(o.t.Context(), http.MethodGet, strings.TrimSpace(link), nil)
	require.NoError(o.t, err)
	answer, err := (&http.Client{Jar: jar}).Do(request)
	require.NoError(o.t, err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	require.NoError(o.t, err)
	return string(page)
}

// onRedis returns a store that encrypts under a prefix of its own, and its operator.
func onRedis(t *testing.T) (*redis.Store, operator) {
	url, prefix := os.Getenv("ONCEBOX_REDIS_URL"), "test-"+rand.Text()[:10]
	options, err := goredis.ParseURL(url)
	require.NoError(t, err, "ONCEBOX_REDIS_URL is not set; run `make test/all`, which starts the servers")
	client := goredis.NewClient(options)
	t.Cleanup(func() {
		ctx := context.Background()
		for _, key := range client.Keys(ctx, "{"+prefix+":*").Val() {
			client.Del(ctx, key)
		}
		_ = client.Close()
	})
	o := operatorOf(t, redisCommand, "ONCEBOX_REDIS_URL="+url, "ONCEBOX_REDIS_KEEPS=MayForget", "ONCEBOX_REDIS_PREFIX="+prefix)
	st, err := redis.New(client, redis.Config{Keeps: redis.MayForget, Prefix: prefix, Encryption: o.keys, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	return st, o
}

// onDynamoDB returns a store that encrypts in a table which does not exist yet, and its operator.
func onDynamoDB(t *testing.T) (*dynamodb.Store, operator, *sdk.Client) {
	access, err := dynamotest.Environment()
	require.NoError(t, err)
	client := sdk.New(sdk.Options{
		BaseEndpoint: &access.Endpoint, Region: access.Region, HTTPClient: new(dynamotest.Client),
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: access.KeyID, SecretAccessKey: access.Secret, SessionToken: access.Token}, nil
		}),
	}, dynamodb.Guard)
	table := "test-" + rand.Text()[:10]
	t.Cleanup(func() { _, _ = client.DeleteTable(context.Background(), &sdk.DeleteTableInput{TableName: &table}) })
	o := operatorOf(t, dynamoCommand, "ONCEBOX_DYNAMODB_TABLE="+table, dynamotest.Variable+"="+access.Endpoint, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_REGION="+access.Region, "AWS_ACCESS_KEY_ID="+access.KeyID, "AWS_SECRET_ACCESS_KEY="+access.Secret, "AWS_SESSION_TOKEN="+access.Token,
		"AWS_CONFIG_FILE="+os.DevNull, "AWS_SHARED_CREDENTIALS_FILE="+os.DevNull, "ONCEBOX_NATS_URL="+os.Getenv("ONCEBOX_NATS_URL"))
	st, err := dynamodb.New(client, dynamodb.Config{Table: table, Encryption: o.keys})
	require.NoError(t, err)
	return st, o, client
}

// journal is a log that a test reads.
type journal struct {
	mu    sync.Mutex // guards lines
	lines bytes.Buffer
}

func (j *journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lines.Write(line)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.lines.String()
}

type service interface {
	Run(ctx context.Context) error
	Handler() http.Handler
}

// start runs a service until stop is called or the test ends, and waits until it is ready.
func start(t *testing.T, s service) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var err error
	ended := make(chan struct{})
	go func() { defer close(ended); err = s.Run(ctx) }()
	stop = func() { cancel(); <-ended; assert.NoError(t, err) }
	t.Cleanup(stop)
	for get(t, s, "/ready").Code != http.StatusOK {
		select {
		case <-ended:
			t.FailNow()
		case <-time.After(glance):
		}
	}
	return stop
}

func get(t *testing.T, s service, path string) *httptest.ResponseRecorder {
	answer := httptest.NewRecorder()
	s.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
	return answer
}

func pageOf(t *testing.T, s service, path string) string {
	t.Helper()
	answer := get(t, s, path)
	require.Equal(t, http.StatusOK, answer.Code, "%s: %s", path, answer.Body)
	return answer.Body.String()
}
