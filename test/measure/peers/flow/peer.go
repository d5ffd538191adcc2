package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/test/env/maven"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

// peerName has the version of jars.txt.
const peerName = "Parallel Consumer 0.5.3.3"

var (
	//go:embed jars.txt
	jarList string
	//go:embed Peer.java
	peerSource []byte
)

// peer is the Java process of Peer.java.
type peer struct {
	process *exec.Cmd
	folder  string
	input   io.WriteCloser
	output  *bufio.Reader
}

// openPeer needs Java 17 with the module jdk.compiler, which Debian's JRE has.
func openPeer(ctx context.Context, b *bed.Bed) (*peer, error) {
	java, err := exec.LookPath("java")
	if err != nil {
		return nil, fmt.Errorf("it needs Java 17 (Debian: apt-get install openjdk-17-jre-headless), or leave peer out of -only: %w", err)
	}
	digest := sha256.Sum256([]byte(jarList))
	jars, err := maven.Libraries{
		Folder: fmt.Sprintf("parallel-consumer-%x", digest[:4]), List: jarList, Notice: "flow: fetching the " + peerName + ", about 21 MB …",
	}.Fetch(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w; %s may name another repository", err, maven.RepositoryVariable)
	}
	p := new(peer)
	if p.folder, err = os.MkdirTemp("", "oncebox-peer-"); err != nil {
		return nil, err
	}
	source := filepath.Join(p.folder, "Peer.java")
	p.process = exec.CommandContext(ctx, java, "-cp", filepath.Join(jars, "*"),
		"-Djava.io.tmpdir="+p.folder, "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", source)
	p.process.Env, p.process.Stderr = append(os.Environ(), peerSettings(b)...), os.Stderr
	if err := p.launch(source); err != nil {
		return nil, errors.Join(err, os.RemoveAll(p.folder))
	}
	if err := p.awaitReady(); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// peerSettings are variables, since others can read a process's arguments.
func peerSettings(b *bed.Bed) []string {
	at := b.Admin.Config().ConnConfig
	return []string{
		"PEER_URL=jdbc:postgresql://" + net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port))) + "/" + url.PathEscape(at.Database),
		"PEER_USER=" + at.User, "PEER_PASSWORD=" + at.Password, "PEER_CONNECTIONS=" + strconv.Itoa(connections),
		"PEER_BROKERS=" + strings.Join(b.Brokers, ","),
	}
}

func (p *peer) launch(source string) (err error) {
	if err := os.WriteFile(source, peerSource, 0o600); err != nil {
		return err
	}
	if p.input, err = p.process.StdinPipe(); err != nil {
		return err
	}
	output, err := p.process.StdoutPipe()
	if err != nil {
		return err
	}
	p.output = bufio.NewReader(output)
	return p.process.Start()
}

func (p *peer) awaitReady() error {
	for {
		switch line, err := p.output.ReadString('\n'); {
		case err != nil:
			return errors.New("Java has ended; its output is above")
		case line == "ready\n":
			return nil
		}
	}
}

// start begins a turn, and returns what ends it.
func (p *peer) start(t *turn) (stop func() error, err error) {
	insert := strings.NewReplacer("$1", "?", "$2", "?", "$3", "?").Replace(t.insert)
	_, err = fmt.Fprintf(p.input, "%s\t%s\t%d\t%d\t%s\n", t.topic, t.group, t.lanes, t.call, insert)
	return func() error {
		if _, err := fmt.Fprintln(p.input); err != nil {
			return err
		}
		return p.awaitReady()
	}, err
}

func (p *peer) close() error {
	return errors.Join(p.input.Close(), p.process.Wait(), os.RemoveAll(p.folder))
}
