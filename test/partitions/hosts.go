//go:build linux

package main

// Hosts are network namespaces that run.sh has made. They share one bridge, and have no route to anything else.

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

var (
	addressOf = map[string]string{
		"hub": "10.77.0.1", "pg": "10.77.0.2",
		"b1": "10.77.0.11", "b2": "10.77.0.12", "b3": "10.77.0.13",
		"s1": "10.77.0.21", "s2": "10.77.0.22", "s3": "10.77.0.23",
	}
	nodes    = []string{"b1", "b2", "b3"}
	machines = []string{"s1", "s2", "s3"}
	everyone = []string{"hub", "pg", "b1", "b2", "b3", "s1", "s2", "s3"}
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// on makes a command for a host. It inherits no variable but PATH.
func on(host string, env []string, command ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--net=/run/netns/" + need("RIG_PREFIX") + host}, command...)...)
	cmd.Env, cmd.Dir = append([]string{"PATH=" + os.Getenv("PATH"), "LANG=C.UTF-8"}, env...), need("RIG_WORK")
	return cmd
}

func run(cmd *exec.Cmd) string {
	said, err := cmd.CombinedOutput()
	if err != nil {
		panic(fmt.Sprintf("%v: %v\n%s", cmd.Args, err, said))
	}
	return string(said)
}

func nft(host, rules string) {
	cmd := on(host, nil, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(rules)
	run(cmd)
}

var filtered = map[string]bool{}

// cut drops packets as they arrive, on both sides, so that no sender gets an error.
func cut(host string, others ...string) {
	drop := func(at string, from ...string) {
		filtered[at] = true
		rules := "add table ip cut\nadd chain ip cut arriving { type filter hook input priority 0; }\n"
		for _, one := range from {
			if one != at {
				rules += "add rule ip cut arriving ip saddr " + addressOf[one] + " drop\n"
			}
		}
		nft(at, rules)
	}
	drop(host, others...)
	for _, other := range others {
		drop(other, host)
	}
}

func heal() {
	for host := range filtered {
		nft(host, "delete table ip cut\n")
	}
	clear(filtered)
}

type process struct {
	cmd  *exec.Cmd
	done chan struct{}
}

func start(name string, cmd *exec.Cmd) *process {
	log, err := os.OpenFile(filepath.Join(need("RIG_OUT"), name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	must(err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	must(cmd.Start())
	p := &process{cmd, make(chan struct{})}
	go func() { _ = cmd.Wait(); close(p.done) }()
	return p
}

func (p *process) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// stop sends a signal, and kills the process if it has not ended in time.
func (p *process) stop(signal syscall.Signal, limit time.Duration) (inTime bool) {
	_ = p.cmd.Process.Signal(signal)
	select {
	case <-p.done:
		return true
	case <-time.After(limit):
		_ = p.cmd.Process.Kill()
		<-p.done
		return false
	}
}

func (p *process) kill() { p.stop(syscall.SIGKILL, time.Minute) }

func within(limit time.Duration, is func() bool) bool {
	for end := time.Now().Add(limit); !is(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// until panics with the last error if try has not succeeded in time.
func until(limit time.Duration, try func() error) {
	var err error
	within(limit, func() bool { err = try(); return err == nil })
	must(err)
}
