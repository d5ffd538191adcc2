package kafkad

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/test/env/maven"
)

const (
	startTimeout = 5 * time.Minute // a loaded machine has needed a minute
	portTries    = 5
)

// Config says where a broker keeps its data and listens.
type Config struct {
	// Dir is the folder for its data; a broker that is started again there has them again.
	// Required.
	Dir string
	// Port is the loopback port. Defaults to a random one.
	Port int
	// Guarded adds a listener for clients that log in, by SASL/SCRAM-SHA-256, and may do what ACLs
	// grant them. Who comes by Port may do everything.
	Guarded bool
	// GuardedPort is the loopback port of that listener. Defaults to a random one.
	GuardedPort int
	// Certificate is a PEM file with a key and its certificate. That listener then speaks TLS, and takes SCRAM-SHA-512. Optional.
	Certificate string
	// LoginLasts is when its clients have to log in again. Defaults to never.
	LoginLasts time.Duration
	// Join makes it a second broker of that one's cluster, which is the controller. Optional.
	Join *Server
}

// Server is a running broker.
type Server struct {
	process                   *daemon.Process
	port, controller, guarded int
}

// properties are the broker's settings: those of a small machine, on which nothing waits for
// other brokers.
const properties = `process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:%[1]d,CONTROLLER://127.0.0.1:%[2]d
advertised.listeners=PLAINTEXT://127.0.0.1:%[1]d
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=PLAINTEXT
controller.quorum.voters=1@127.0.0.1:%[2]d
log.dirs=%[3]s
auto.create.topics.enable=false
offsets.topic.replication.factor=1
offsets.topic.num.partitions=4
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=4
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
group.min.session.timeout.ms=1000
metadata.max.idle.interval.ms=0
`

// guards are the settings of the listener for clients that log in.
const guards = `listeners=PLAINTEXT://127.0.0.1:%[1]d,GUARDED://127.0.0.1:%[3]d,CONTROLLER://127.0.0.1:%[2]d
advertised.listeners=PLAINTEXT://127.0.0.1:%[1]d,GUARDED://127.0.0.1:%[3]d
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,GUARDED:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.guarded.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
connections.max.reauth.ms=%[4]d
super.users=User:ANONYMOUS
`

// secured are the settings with which that listener speaks TLS.
const secured = `listener.security.protocol.map=PLAINTEXT:PLAINTEXT,GUARDED:SASL_SSL,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.guarded.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
ssl.keystore.type=PEM
ssl.keystore.location=%s
`

// joins are the settings of a second broker.
const joins = `process.roles=broker
node.id=2
listeners=PLAINTEXT://127.0.0.1:%[1]d
`

// quickStart are Java's options for a short life. The libraries' checksums are known, so their classes need no verifying.
var quickStart = []string{
	"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
}

// clusterID is any: each cluster is alone.
const clusterID = "b25jZWJveC10ZXN0cy0wMA"

// Start starts a broker and waits until it answers.
func Start(ctx context.Context, config Config) (*Server, error) {
	if config.Dir == "" {
		return nil, errors.New("start Kafka: Dir: missing")
	}
	next, err := daemon.Turn(ctx, "Kafka")
	if err != nil {
		return nil, err
	}
	defer next()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	java, err := exec.LookPath("java")
	if err != nil {
		return nil, fmt.Errorf("start Kafka: it needs Java 17 (Debian: apt-get install openjdk-17-jre-headless): %w", err)
	}
	jars, err := libraries.Fetch(ctx)
	if err != nil {
		return nil, fmt.Errorf("start Kafka: %w; %s may name another repository", err, maven.RepositoryVariable)
	}
	var failures []error
	for range portTries {
		server, err := start(ctx, java, jars, config)
		if err == nil {
			return server, nil
		}
		failures = append(failures, err)
		if config.Port != 0 || ctx.Err() != nil {
			break
		}
	}
	return nil, fmt.Errorf("start Kafka: %w", errors.Join(failures...))
}

func start(ctx context.Context, java, jars string, config Config) (_ *Server, err error) {
	if config.Port == 0 {
		if config.Port, err = daemon.FreePort(ctx); err != nil {
			return nil, err
		}
	}
	controller, err := daemon.FreePort(ctx)
	if err != nil {
		return nil, err
	}
	if config.Join != nil {
		controller = config.Join.controller
	}
	data, settings := filepath.Join(config.Dir, "data"), filepath.Join(config.Dir, "server.properties")
	text, guarded := fmt.Sprintf(properties, config.Port, controller, data), config.GuardedPort
	// The last setting of a name counts.
	if config.Join != nil {
		text += fmt.Sprintf(joins, config.Port)
	}
	if config.Guarded && guarded == 0 {
		if guarded, err = daemon.FreePort(ctx); err != nil {
			return nil, err
		}
	}
	if config.Guarded {
		text += fmt.Sprintf(guards, config.Port, controller, guarded, config.LoginLasts.Milliseconds())
	}
	if config.Certificate != "" {
		text += fmt.Sprintf(secured, config.Certificate)
	}
	if err := os.WriteFile(settings, []byte(text), 0o644); err != nil {
		return nil, err
	}
	classes, archive := filepath.Join(jars, "*"), classArchive{java, jars}
	options := slices.Concat(quickStart, archive.options(ctx))
	if !exists(data) {
		said, err := exec.CommandContext(ctx, java, slices.Concat(options,
			[]string{"-cp", classes, "kafka.tools.StorageTool", "format", "-t", clusterID, "-c", settings})...).CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("format data: %w\n%s", err, daemon.Tail(said))
		}
	}
	listing, keepList := archive.listing(config.Dir)
	process, err := daemon.Start(ctx, daemon.Config{
		Path: java, Dir: config.Dir, Ready: ready(config.Port),
		Args: slices.Concat(options, listing, []string{
			"-Xms256m", "-Xmx512m",
			"-Djava.io.tmpdir=" + config.Dir, // native libraries are unpacked there
			"-cp", classes, "kafka.Kafka", settings,
		}),
	})
	if err != nil {
		return nil, err
	}
	keepList()
	return &Server{process, config.Port, controller, guarded}, nil
}

// ready says whether the broker is one of its cluster's: it answers some time before.
func ready(port int) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		known, err := cluster(ctx, address(port))
		if err == nil && !slices.Contains(known, address(port)) {
			err = errors.New("it is not in the cluster yet")
		}
		return err
	}
}

// Answers asks whether one of the brokers answers. They are host:port, joined by commas.
func Answers(ctx context.Context, brokers string) error {
	var failures []error
	for one := range strings.SplitSeq(brokers, ",") {
		_, err := cluster(ctx, one)
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// metadataRequest asks for the brokers and for no topic: Metadata, version 1, as message number 1 of a client
// without a name (https://kafka.apache.org/protocol). A client would take longer to compile.
var metadataRequest = []byte{0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0}

// cluster returns the brokers that the one at an address knows, as host:port.
func cluster(ctx context.Context, address string) (brokers []string, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if limit, limited := ctx.Deadline(); limited {
		_ = conn.SetDeadline(limit) // or what follows fails, too
	}
	if _, err := conn.Write(metadataRequest); err != nil {
		return nil, err
	}
	answer := bufio.NewReader(conn)
	number := func() (n int32) {
		err = errors.Join(err, binary.Read(answer, binary.BigEndian, &n))
		return n
	}
	text := func() string {
		var length int16 // -1 if there is none
		err = errors.Join(err, binary.Read(answer, binary.BigEndian, &length))
		written := make([]byte, max(0, length))
		_, readErr := io.ReadFull(answer, written)
		err = errors.Join(err, readErr)
		return string(written)
	}
	if number(); number() != 1 { // after the length
		return nil, errors.Join(fmt.Errorf("%s does not answer as Kafka does", address), err)
	}
	for left := number(); left > 0 && err == nil; left-- {
		number() // its id
		host := text()
		brokers = append(brokers, net.JoinHostPort(host, fmt.Sprint(number())))
		text() // its rack
	}
	return brokers, err
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", fmt.Sprint(port)) }

// Address is the broker's host and port.
func (s *Server) Address() string { return address(s.port) }

// Guarded is the host and port for clients that log in, if the broker is so configured.
func (s *Server) Guarded() string { return address(s.guarded) }

// GuardedPort is the loopback port for clients that log in.
func (s *Server) GuardedPort() int { return s.guarded }

// Port is the broker's loopback port.
func (s *Server) Port() int { return s.port }

// Stop stops the broker in order.
func (s *Server) Stop() { s.process.Stop() }

// Kill ends the broker as a power cut would.
func (s *Server) Kill() { s.process.Kill() }
