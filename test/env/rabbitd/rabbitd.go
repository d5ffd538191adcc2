// Package rabbitd runs a real RabbitMQ: a node of its own, with its own Erlang port mapper,
// on loopback, with its data in one folder, and with the management API.
package rabbitd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/test/env/programs"
)

// startTimeout is long: a loaded machine has needed a minute.
const startTimeout = 5 * time.Minute

// Config says where a node keeps its data and listens.
type Config struct {
	// Dir is the folder for its data; a node that is started again there has them again.
	// Required.
	Dir string
	// Port and ManagementPort are loopback ports. Default to random ones.
	Port, ManagementPort int
}

// Server is a running node.
type Server struct {
	node, mapper *daemon.Process
	config       Config
	program      string
	env          []string
}

// Start starts a node and waits until it answers.
func Start(ctx context.Context, config Config) (_ *Server, err error) {
	if config.Dir == "" {
		return nil, errors.New("start RabbitMQ: Dir: missing")
	}
	next, err := daemon.Turn(ctx, "RabbitMQ")
	if err != nil {
		return nil, err
	}
	defer next()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	program, err := programs.RabbitMQ.Find()
	if err != nil {
		return nil, fmt.Errorf("start RabbitMQ: %w", err)
	}
	epmd, err := exec.LookPath("epmd")
	if err != nil {
		return nil, fmt.Errorf("start RabbitMQ: Erlang's epmd is not installed: %w", err)
	}
	ports := []*int{&config.Port, &config.ManagementPort, new(int), new(int)}
	for _, port := range ports {
		if *port == 0 {
			if *port, err = daemon.FreePort(ctx); err != nil {
				return nil, fmt.Errorf("start RabbitMQ: %w", err)
			}
		}
	}
	mapperPort, distributionPort := strconv.Itoa(*ports[2]), strconv.Itoa(*ports[3])
	mapperDir := filepath.Join(config.Dir, "epmd")
	if err := os.MkdirAll(mapperDir, 0o755); err != nil {
		return nil, fmt.Errorf("start RabbitMQ: %w", err)
	}
	s := &Server{config: config}
	s.mapper, err = daemon.Start(ctx, daemon.Config{
		Path: epmd, Args: []string{"-port", mapperPort, "-address", "127.0.0.1"}, Dir: mapperDir, Ready: daemon.Dial(*ports[2]),
	})
	if err != nil {
		return nil, fmt.Errorf("start RabbitMQ: %w", err)
	}
	if err := s.configure(); err != nil {
		s.mapper.Kill()
		return nil, fmt.Errorf("start RabbitMQ: %w", err)
	}
	in := func(name string) string { return filepath.Join(config.Dir, name) }
	s.program, s.env = program, []string{
		"HOME=" + config.Dir, "ERL_EPMD_PORT=" + mapperPort, "ERL_EPMD_ADDRESS=127.0.0.1",
		// Several nodes share a small machine: no scheduler is bound to a core, and Erlang's tables are small.
		"RABBITMQ_SCHEDULER_BIND_TYPE=u", "RABBITMQ_MAX_NUMBER_OF_PROCESSES=65536", "RABBITMQ_MAX_NUMBER_OF_ATOMS=1048576",
		"RUNNING_UNDER_SYSTEMD=true", // become the node, and not its parent
		"RABBITMQ_NODENAME=oncebox-" + strconv.Itoa(config.Port) + "@localhost",
		"RABBITMQ_NODE_IP_ADDRESS=127.0.0.1", "RABBITMQ_NODE_PORT=" + strconv.Itoa(config.Port),
		"RABBITMQ_DIST_PORT=" + distributionPort,
		"RABBITMQ_MNESIA_BASE=" + in("data"), "RABBITMQ_LOG_BASE=" + in("logs"), "RABBITMQ_PID_FILE=" + in("pid"),
		"RABBITMQ_CONFIG_FILE=" + in("rabbitmq.conf"), "RABBITMQ_ADVANCED_CONFIG_FILE=" + in("advanced.config"),
		"RABBITMQ_CONF_ENV_FILE=" + in("none"), "RABBITMQ_ENABLED_PLUGINS_FILE=" + in("enabled_plugins"),
	}
	s.node, err = daemon.Start(ctx, daemon.Config{
		Path: program, Dir: config.Dir,
		Ready: func(ctx context.Context) error {
			if err := daemon.Dial(config.Port)(ctx); err != nil {
				return err
			}
			return Answers(ctx, s.URL(), s.ManagementURL())
		},
		Env: s.env,
	})
	if err != nil {
		s.mapper.Kill()
		return nil, fmt.Errorf("start RabbitMQ: %w", err)
	}
	return s, nil
}

// SaveDeclarations returns when the queues that are declared are on disk. RabbitMQ 3 keeps a new one in memory for a
// while, and a lone node that is killed by then may never find it again.
func (s *Server) SaveDeclarations(ctx context.Context) error {
	// RabbitMQ 4 may run without Mnesia, and then saves before it answers.
	order := exec.CommandContext(ctx, filepath.Join(filepath.Dir(s.program), "rabbitmqctl"), "eval", "catch mnesia:sync_log().")
	order.Env, order.Dir = append(os.Environ(), s.env...), s.config.Dir
	if said, err := order.CombinedOutput(); err != nil {
		return fmt.Errorf("save declarations of RabbitMQ: %w\n%s", err, daemon.Tail(said))
	}
	return nil
}

func (s *Server) configure() error {
	settings := fmt.Sprintf("management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = %d\nlog.file.level = warning\n", s.config.ManagementPort)
	return errors.Join(
		os.WriteFile(filepath.Join(s.config.Dir, "rabbitmq.conf"), []byte(settings), 0o644),
		os.WriteFile(filepath.Join(s.config.Dir, "enabled_plugins"), []byte("[rabbitmq_management].\n"), 0o644),
	)
}

// Answers connects to a node, and asks its management API.
func Answers(ctx context.Context, node, management string) error {
	conn, err := amqp.Dial(node)
	if err != nil {
		return err
	}
	if err := conn.Close(); err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, management+"/api/overview", nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return errors.New("management: " + answer.Status)
	}
	return nil
}

// URL is the node's address.
func (s *Server) URL() string { return fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d/", s.config.Port) }

// ManagementURL is the address of the management API.
func (s *Server) ManagementURL() string {
	return fmt.Sprintf("http://guest:guest@127.0.0.1:%d", s.config.ManagementPort)
}

// Ports are the node's loopback ports, to start it again with.
func (s *Server) Ports() (node, management int) { return s.config.Port, s.config.ManagementPort }

// Stop stops the node in order.
func (s *Server) Stop() {
	s.node.Stop()
	s.mapper.Kill()
}

// Kill ends the node as a power cut would.
func (s *Server) Kill() {
	s.node.Kill()
	s.mapper.Kill()
}
