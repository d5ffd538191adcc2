package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

// commandVariable makes the test binary the command itself.
const commandVariable = "ONCEBOX_ENV_TEST_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(commandVariable) == "" {
		os.Exit(m.Run())
	}
	main()
}

// env runs the command with a temporary folder of its own.
func env(t *testing.T, variables []string, args ...string) (status int, out, errOut, folder string) {
	t.Helper()
	folder, err := os.MkdirTemp("", "") // a socket's path has 107 bytes at most, and that of t.TempDir has the test's name
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(folder) })
	require.NoError(t, os.Chmod(folder, 0o755)) // another user's server must get through
	command := exec.CommandContext(t.Context(), os.Args[0], args...)
	command.Env = append(append(os.Environ(), commandVariable+"=1", "TMPDIR="+folder, "ONCEBOX_POSTGRES_DSN=", "ONCEBOX_NATS_URL=", "ONCEBOX_KAFKA_BROKERS=", "ONCEBOX_AMQP_URL=", "ONCEBOX_REDIS_URL="), variables...)
	var stdout, stderr bytes.Buffer
	command.Stdout, command.Stderr = &stdout, &stderr
	if err := command.Run(); err != nil {
		require.IsType(t, &exec.ExitError{}, err)
	}
	return command.ProcessState.ExitCode(), stdout.String(), stderr.String(), folder
}

func TestEnv_CommandFindsItsServersAndNothingIsLeft(t *testing.T) {
	t.Parallel()
	status, out, errOut, folder := env(t, nil, "--", "sh", "-c",
		`echo "$ONCEBOX_POSTGRES_DSN $ONCEBOX_NATS_URL $ONCEBOX_KAFKA_BROKERS $ONCEBOX_AMQP_URL $ONCEBOX_AMQP_MANAGEMENT_URL $ONCEBOX_REDIS_URL"; ls "$TMPDIR"`)
	require.Zero(t, status, errOut)
	for _, address := range []string{"postgres://", "nats://127.0.0.1:", " 127.0.0.1:", "amqp://guest:guest@127.0.0.1:", "http://guest:guest@127.0.0.1:", "redis://127.0.0.1:"} {
		require.Contains(t, out, address)
	}
	for _, server := range []string{"pg", "NATS", "Kafka", "RabbitMQ", "Redis"} {
		require.Contains(t, out, "oncebox-"+server+"-", "the folder is there while the command runs")
	}
	require.Contains(t, errOut, "env: Postgres from ")
	left, err := filepath.Glob(filepath.Join(folder, "oncebox-*"))
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestEnv_StatusIsTheCommands(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]int{"exit 0": 0, "exit 7": 7, "kill -9 $$": 128 + int(syscall.SIGKILL)} {
		status, _, errOut, _ := env(t, nil, "-nats", "--", "sh", "-c", script)
		require.Equal(t, want, status, errOut)
	}
}

func TestEnv_OnlyWhatIsAskedForIsStarted(t *testing.T) {
	t.Parallel()
	status, out, errOut, _ := env(t, nil, "-nats", "--", "sh", "-c", `echo "[$ONCEBOX_POSTGRES_DSN]"`)
	require.Zero(t, status, errOut)
	require.Equal(t, "[]", strings.TrimSpace(out))
}

func TestEnv_WrongUseIsExplained(t *testing.T) {
	t.Parallel()
	status, _, errOut, _ := env(t, nil)
	require.Equal(t, 2, status)
	require.Contains(t, errOut, "no command")
	status, _, errOut, _ = env(t, nil, "-nats", "--", "/no/such/command")
	require.Equal(t, 127, status)
	require.Contains(t, errOut, "run command")
}

func TestEnv_NamedServerThatDoesNotAnswerIsAnError(t *testing.T) {
	t.Parallel()
	status, _, errOut, _ := env(t, []string{"ONCEBOX_NATS_URL=nats://127.0.0.1:1"}, "-nats", "--", "true")
	require.Equal(t, 1, status)
	require.Contains(t, errOut, "ONCEBOX_NATS_URL names a server that does not answer")
	for variable, address := range map[string]string{
		"ONCEBOX_POSTGRES_DSN": "postgres://x@127.0.0.1:1/x", "ONCEBOX_KAFKA_BROKERS": "127.0.0.1:1",
		"ONCEBOX_AMQP_URL": "amqp://127.0.0.1:1", "ONCEBOX_REDIS_URL": "redis://127.0.0.1:1",
	} {
		server := map[string]string{"POSTGRES": "-postgres", "KAFKA": "-kafka", "AMQP": "-rabbitmq", "REDIS": "-redis"}[strings.Split(variable, "_")[1]]
		status, _, errOut, _ := env(t, []string{variable + "=" + address}, server, "--", "true")
		require.Equal(t, 1, status, variable)
		require.Contains(t, errOut, variable+" names a server that does not answer")
	}
	status, _, errOut, _ = env(t, []string{"PROMETHEUS_BIN=/no/such/folder"}, "-prometheus", "--", "true")
	require.Equal(t, 1, status)
	require.Contains(t, errOut, "PROMETHEUS_BIN names a folder without it")
}

// engine is a Docker that has one image, which is what this machine has.
const engine = `#!/bin/sh
echo "$@" >> "$(dirname "$0")/asked"
test "$1" = run || exit 0
for word; do
	case $word in
	--publish=127.0.0.1:*:6379) port=${word#*.0.0.1:}; port=${port%:6379} ;;
	esac
done
test "$word" = redis:7-alpine || exit 125
exec REDIS --port "$port" --bind 127.0.0.1 --save "" --dir "$(dirname "$0")"
`

func TestEnv_DockerRunsWhatTheMachineLacks(t *testing.T) {
	t.Parallel()
	redis, err := exec.LookPath("redis-server")
	require.NoError(t, err)
	folder := t.TempDir() // is the whole PATH but for what the script needs
	require.NoError(t, os.WriteFile(filepath.Join(folder, "docker"), []byte(strings.ReplaceAll(engine, "REDIS", redis)), 0o755))
	dirname, err := exec.LookPath("dirname")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(dirname, filepath.Join(folder, "dirname")))

	status, out, errOut, _ := env(t, []string{"PATH=" + folder}, "-redis", "--", "/bin/sh", "-c", `echo "$ONCEBOX_REDIS_URL"`)
	require.Zero(t, status, errOut)
	require.Regexp(t, `^redis://127.0.0.1:\d+/0\n$`, out)
	require.Contains(t, errOut, "env: Redis from Docker")
	asked, err := os.ReadFile(filepath.Join(folder, "asked"))
	require.NoError(t, err)
	name := regexp.MustCompile(`--name (\S+)`).FindStringSubmatch(string(asked))
	require.Len(t, name, 2, "%s", asked)
	require.Contains(t, string(asked), "\nrm --force "+name[1]+"\n")
}

func TestEnv_SaysAtOnceWhatItStarts(t *testing.T) {
	t.Parallel()
	_, _, errOut, _ := env(t, nil, "-nats", "-redis", "--", "true")
	require.True(t, strings.HasPrefix(errOut, "env: starting nats, redis …\n"), errOut)
}

func TestEnv_SaysWhoHoldsTheLockAndBlamesNoMissingProgram(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CACHE_HOME", home)
	next, err := daemon.Turn(t.Context(), "RabbitMQ")
	require.NoError(t, err)
	defer next()
	command := exec.CommandContext(t.Context(), os.Args[0], "-kafka", "--", "true")
	command.Env = append(os.Environ(), commandVariable+"=1", "ONCEBOX_KAFKA_BROKERS=", "PATH="+home)
	pipe, err := command.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	said, holder := bufio.NewReader(pipe), fmt.Sprintf("process %d (%s) is starting RabbitMQ, and holds %s", os.Getpid(), filepath.Base(os.Args[0]), home)
	for _, want := range []string{"env: starting kafka", holder} {
		line, err := said.ReadString('\n')
		require.NoError(t, err)
		require.Contains(t, line, want)
	}

	require.NoError(t, command.Process.Signal(syscall.SIGTERM)) // ends the same context as the time limit does
	rest, err := io.ReadAll(said)
	require.NoError(t, err)
	require.Error(t, command.Wait())
	require.Contains(t, string(rest), holder)
	require.NotRegexp(t, "Install|apt-get|Docker", string(rest))
}
