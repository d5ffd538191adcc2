package redisd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/daemon"
)

// ValkeyVersion is the one that [Valkey] gets.
const ValkeyVersion = "9.1.0"

// Valkey returns the program of Valkey: that in PATH, or else conda-forge's, which micromamba puts into the user's cache.
func Valkey(ctx context.Context) (string, error) {
	if program, err := exec.LookPath("valkey-server"); err == nil {
		return program, nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = os.TempDir()
	}
	dir := filepath.Join(cache, "oncebox", "valkey-"+ValkeyVersion)
	program, complete := filepath.Join(dir, "bin", "valkey-server"), filepath.Join(dir, "complete")
	if _, err := os.Stat(complete); err == nil {
		return program, nil
	}
	next, err := daemon.Turn(ctx, "the download of Valkey")
	if err != nil {
		return "", err
	}
	defer next()
	if _, err := os.Stat(complete); err == nil { // another process was faster
		return program, nil
	}
	install := exec.CommandContext(ctx, "micromamba", "create", "-q", "-y", "-p", dir, "--override-channels", "-c", "conda-forge", "valkey-server="+ValkeyVersion)
	if output, err := install.CombinedOutput(); err != nil {
		return "", fmt.Errorf("valkey-server is not in PATH, and micromamba can't get it: %w\n%s", err, daemon.Tail(output))
	}
	return program, os.WriteFile(complete, nil, 0o644)
}

// Await waits until the server's reply to a command contains a text.
func (s *Server) Await(ctx context.Context, text string, words ...string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var said string
	err := await.DespiteErrors(ctx, 5*time.Millisecond, func() (_ bool, err error) {
		said, err = s.Do(ctx, words...)
		return strings.Contains(said, text), err
	})
	if err != nil {
		return fmt.Errorf("%v has no %q: %s: %w", words, text, said, err)
	}
	return nil
}

// Follow makes the server a replica of the one at a loopback port, and waits until it has caught up.
func (s *Server) Follow(ctx context.Context, port int) error {
	if _, err := s.Do(ctx, "REPLICAOF", "127.0.0.1", strconv.Itoa(port)); err != nil {
		return err
	}
	return s.Await(ctx, "master_link_status:up", "INFO", "replication")
}

// SentinelName is what a Sentinel calls its primary.
const SentinelName = "shop"

// StartSentinel starts a Sentinel that fails over by itself when the primary has been silent for a second. It waits until that
// knows of its replicas. config.Port and config.Settings are ignored.
func StartSentinel(ctx context.Context, config Config, primary *Server, replicas int) (*Server, error) {
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(config.Dir, "sentinel.conf")
	settings := fmt.Sprintf("port %d\nbind 127.0.0.1\nsentinel monitor %[2]s 127.0.0.1 %[3]d 1\nsentinel down-after-milliseconds %[2]s 1000\n"+
		"sentinel failover-timeout %[2]s 3000\n", port, SentinelName, primary.port)
	if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
		return nil, err
	}
	process, err := daemon.Start(ctx, daemon.Config{
		Path: config.program(), Dir: config.Dir, Args: []string{file, "--sentinel"}, Ready: func(ctx context.Context) error { return Answers(ctx, address(port)) },
	})
	if err != nil {
		return nil, fmt.Errorf("start Sentinel: %w", err)
	}
	sentinel := &Server{process, port}
	if err := sentinel.Await(ctx, fmt.Sprint("slaves=", replicas), "INFO", "sentinel"); err != nil {
		sentinel.Kill()
		return nil, err
	}
	return sentinel, nil
}

const slots = 16384

// StartCluster starts a cluster of so many primaries, which share the slots evenly. With replicated, a replica of each follows
// them in the result. config.Port is ignored. The caller kills the servers, also after an error.
func StartCluster(ctx context.Context, config Config, primaries int, replicated bool) (all []*Server, err error) {
	count := primaries
	if replicated {
		count *= 2
	}
	do := func(on *Server, words ...string) (said string) {
		if err == nil {
			said, err = on.Do(ctx, words...)
		}
		return said
	}
	for i := 0; i < count && err == nil; i++ {
		var one *Server
		var bus int
		if one, bus, err = startNode(ctx, config, i); err != nil {
			break
		}
		if all = append(all, one); i < primaries {
			do(one, "CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(i*slots/primaries), strconv.Itoa((i+1)*slots/primaries-1))
			do(one, "CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
		}
		for _, other := range all[:i] {
			do(other, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(one.port), strconv.Itoa(bus))
		}
	}
	for i := 0; i < count && err == nil; i++ {
		if err = all[i].Await(ctx, "cluster_state:ok", "CLUSTER", "INFO"); i >= primaries {
			do(all[i], "CLUSTER", "REPLICATE", do(all[i-primaries], "CLUSTER", "MYID"))
		}
	}
	for i := primaries; i < count && err == nil; i++ {
		err = all[i].Await(ctx, "master_link_status:up", "INFO", "replication")
	}
	return all, err
}

func startNode(ctx context.Context, config Config, number int) (node *Server, bus int, err error) {
	if bus, err = daemon.FreePort(ctx); err != nil {
		return nil, 0, err
	}
	config.Dir, config.Port = filepath.Join(config.Dir, strconv.Itoa(number)), 0
	config.Settings = append([]string{"--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(bus), "--cluster-node-timeout", "2000"}, config.Settings...)
	if err = os.Mkdir(config.Dir, 0o700); err == nil {
		node, err = Start(ctx, config)
	}
	return node, bus, err
}
