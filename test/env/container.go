package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os/exec"
	"time"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/test/env/kafkad"
)

// dockerTimeout bounds an engine that is there and can't pull.
const dockerTimeout = 2 * time.Minute

// container is a server that Docker runs.
type container struct {
	image     string
	options   []string // of `docker run`
	arguments []string // of the server
	// ready says whether it answers. Docker listens before it does.
	ready func(ctx context.Context) error
}

// run starts it, and returns how to remove it. What it says goes to a file in dir.
func (c container) run(ctx context.Context, dir string) (remove func(), err error) {
	docker, err := exec.LookPath("docker")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dockerTimeout)
	defer cancel()
	name := "oncebox-" + rand.Text()
	args := append([]string{"run", "--rm", "--name", name}, c.options...)
	args = append(append(args, c.image), c.arguments...)
	// When this process dies, Docker gets a signal, which it hands on.
	running, err := daemon.Start(ctx, daemon.Config{Path: docker, Args: args, Dir: dir, Ready: c.ready})
	if err != nil {
		_ = exec.Command(docker, "rm", "--force", name).Run()
		return nil, err
	}
	return func() {
		_ = exec.Command(docker, "rm", "--force", name).Run()
		running.Stop()
	}, nil
}

// publish makes a port inside reachable at one of this machine.
func publish(outside, inside int) string {
	return fmt.Sprintf("--publish=127.0.0.1:%d:%d", outside, inside)
}

// kafkaContainer has the port outside that it has inside, since a broker tells clients where
// it is.
func kafkaContainer(ctx context.Context, dir string) (started, error) {
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return started{}, err
	}
	address := fmt.Sprint("127.0.0.1:", port)
	options := []string{publish(port, port)}
	for _, setting := range []string{
		"NODE_ID=1", "PROCESS_ROLES=broker,controller",
		"CONTROLLER_LISTENER_NAMES=CONTROLLER",
		fmt.Sprintf("LISTENERS=PLAINTEXT://0.0.0.0:%d,CONTROLLER://127.0.0.1:29093", port),
		"ADVERTISED_LISTENERS=PLAINTEXT://" + address,
		"LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"INTER_BROKER_LISTENER_NAME=PLAINTEXT",
		"CONTROLLER_QUORUM_VOTERS=1@127.0.0.1:29093",
		"OFFSETS_TOPIC_REPLICATION_FACTOR=1",
		"TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1",
		"TRANSACTION_STATE_LOG_MIN_ISR=1",
		"GROUP_INITIAL_REBALANCE_DELAY_MS=0",
		"GROUP_MIN_SESSION_TIMEOUT_MS=1000",
		"AUTO_CREATE_TOPICS_ENABLE=false",
	} {
		options = append(options, "--env=KAFKA_"+setting)
	}
	remove, err := container{
		image: "apache/kafka:4.3.1", options: options,
		ready: func(ctx context.Context) error { return kafkad.Answers(ctx, address) },
	}.run(ctx, dir)
	return started{remove, []string{kafkaVariable + "=" + address}}, err
}

func redisContainer(ctx context.Context, dir string) (started, error) {
	port, err := daemon.FreePort(ctx)
	if err != nil {
		return started{}, err
	}
	url := fmt.Sprintf("redis://127.0.0.1:%d/0", port)
	remove, err := container{
		image: "redis:7-alpine", options: []string{publish(port, 6379)},
		ready: func(ctx context.Context) error { return redisd.Answers(ctx, url) },
	}.run(ctx, dir)
	return started{remove, []string{redisVariable + "=" + url}}, err
}
