package embedpg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

const (
	startTimeout = 3 * time.Minute // a cold, loaded machine has needed half a minute
	portTries    = 5
)

// cluster is a private server in a temporary folder.
type cluster struct {
	bin, dir string
	account  *syscall.Credential
	process  *daemon.Process
}

// startLocal starts a server whose data initialize makes.
func startLocal(ctx context.Context, bin string, config Config, initialize func(context.Context, *cluster) error) (*Server, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	account, err := Account()
	if err != nil {
		return nil, err
	}
	removeStale()
	dir, err := os.MkdirTemp("", folderPattern)
	if err != nil {
		return nil, fmt.Errorf("make folder: %w", err)
	}
	c := &cluster{bin: bin, dir: dir, account: account}
	dsn, err := c.start(ctx, config, initialize)
	if err != nil {
		c.stop()
		return nil, err
	}
	return &Server{DSN: dsn, Source: bin, local: c, stop: c.stop}, nil
}

func (c *cluster) start(ctx context.Context, config Config, initialize func(context.Context, *cluster) error) (string, error) {
	if err := c.own(c.dir); err != nil {
		return "", fmt.Errorf("hand folder over: %w", err)
	}
	if err := initialize(ctx, c); err != nil {
		return "", err
	}
	var failures []error
	for range portTries {
		dsn, err := c.listen(ctx, config)
		if err == nil {
			return dsn, nil
		}
		failures = append(failures, err)
		if ctx.Err() != nil {
			break
		}
	}
	return "", fmt.Errorf("start postgres: %w", errors.Join(failures...))
}

// own gives a file or a folder to the server's user.
func (c *cluster) own(path string) error {
	if c.account == nil {
		return nil
	}
	return os.Chown(path, int(c.account.Uid), int(c.account.Gid))
}

// initialize makes an empty cluster.
func initialize(ctx context.Context, c *cluster) error {
	return c.run(ctx, "initdb", "-D", c.data(), "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "-N")
}

func (c *cluster) data() string { return filepath.Join(c.dir, "data") }

// run runs one of the programs that come with the server.
func (c *cluster) run(ctx context.Context, name string, arguments ...string) error {
	program := exec.CommandContext(ctx, filepath.Join(c.bin, name), arguments...)
	var output bytes.Buffer
	program.Stdout, program.Stderr = &output, &output
	program.Dir = c.dir
	program.Env = append(os.Environ(), "HOME="+c.dir)
	program.SysProcAttr = daemon.Attributes(c.account, syscall.SIGQUIT)
	if err := program.Run(); err != nil {
		return fmt.Errorf("%s in %s: %w\n%s", name, c.bin, err, daemon.Tail(output.Bytes()))
	}
	return nil
}

// listen starts the server on a port that is free now; another process may take it in between,
// so the caller tries again.
func (c *cluster) listen(ctx context.Context, config Config) (string, error) {
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return "", err
	}
	dsn := fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", port)
	c.process, err = daemon.Start(ctx, daemon.Config{
		Path: filepath.Join(c.bin, "postgres"), Args: c.arguments(port, config), Dir: c.dir, Account: c.account,
		Signal: syscall.SIGQUIT, // at once: its data are thrown away, so nothing needs saving
		Ready:  func(ctx context.Context) error { return answers(ctx, dsn) },
	})
	return dsn, err
}

func (c *cluster) arguments(port int, config Config) []string {
	settings := map[string]string{
		"max_connections":  "600",
		"listen_addresses": "127.0.0.1",
		"port":             strconv.Itoa(port),
		// Debian's default folder for the socket belongs to another user.
		"unix_socket_directories": c.dir,
	}
	if !config.Durable {
		maps.Copy(settings, map[string]string{"fsync": "off", "full_page_writes": "off", "synchronous_commit": "local"})
	}
	maps.Copy(settings, config.Settings)
	arguments := []string{"-D", c.data()}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		arguments = append(arguments, "-c", name+"="+settings[name])
	}
	return arguments
}

func (c *cluster) stop() {
	if c.process != nil {
		c.process.Stop()
	}
	_ = os.RemoveAll(c.dir)
}
