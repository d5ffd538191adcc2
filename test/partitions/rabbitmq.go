//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	rabbitmq "github.com/rabbitmq/amqp091-go"
)

const rabbitSettings = `loopback_users = none
log.console = true
log.console.level = warning
log.file = false
cluster_partition_handling = pause_minority
cluster_formation.peer_discovery_backend = classic_config
cluster_formation.classic_config.nodes.1 = rabbit@b1
cluster_formation.classic_config.nodes.2 = rabbit@b2
cluster_formation.classic_config.nodes.3 = rabbit@b3
`

type rabbitCluster struct {
	more    string // settings
	turn    turn
	senders [lanes]*rabbitLink
	mappers sync.Map
}

type rabbitLink struct {
	conn *rabbitmq.Connection
	*rabbitmq.Channel
}

func (l *rabbitLink) drop() { go l.conn.CloseDeadline(time.Now().Add(time.Second)) }

// address has a name that stands for all three nodes, since the broker takes one URL.
func (*rabbitCluster) address() string { return "amqp://guest:guest@rabbit:5672/" }

func rabbitCommand(node, program string, args ...string) *exec.Cmd {
	return on(node, []string{
		"HOME=" + work(node), "RABBITMQ_NODENAME=rabbit@" + node, "RUNNING_UNDER_SYSTEMD=true", "RABBITMQ_SCHEDULER_BIND_TYPE=u",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none", "RABBITMQ_MAX_NUMBER_OF_PROCESSES=65536",
		"RABBITMQ_MNESIA_BASE=" + work(node, "data"), "RABBITMQ_LOG_BASE=" + work(node, "logs"), "RABBITMQ_PID_FILE=" + work(node, "pid"),
		"RABBITMQ_CONFIG_FILE=" + work(node, "rabbitmq.conf"), "RABBITMQ_ADVANCED_CONFIG_FILE=" + work(node, "none.config"),
		"RABBITMQ_CONF_ENV_FILE=" + work(node, "none"), "RABBITMQ_ENABLED_PLUGINS_FILE=" + work(node, "plugins"),
	}, append([]string{filepath.Join(need("RIG_RABBITMQ"), program)}, args...)...)
}

func (c *rabbitCluster) start(node string) *process {
	if _, has := c.mappers.LoadOrStore(node, true); !has {
		must(os.MkdirAll(work(node), 0o755))
		must(os.WriteFile(work(node, "rabbitmq.conf"), []byte(rabbitSettings+c.more), 0o644))
		must(os.WriteFile(work(node, "plugins"), []byte("[].\n"), 0o644))
		must(os.WriteFile(work(node, ".erlang.cookie"), []byte("rig"), 0o400))
		start(node, on(node, nil, "epmd"))
		time.Sleep(500 * time.Millisecond)
	}
	return start(node, rabbitCommand(node, "rabbitmq-server"))
}

func (*rabbitCluster) gently() syscall.Signal { return syscall.SIGTERM }

func dialRabbit(node string) (*rabbitLink, error) {
	conn, err := rabbitmq.DialConfig("amqp://guest:guest@"+addressOf[node]+":5672/", rabbitmq.Config{Heartbeat: 2 * time.Second, Dial: rabbitmq.DefaultDial(2 * time.Second)})
	if err != nil {
		return nil, err
	}
	link := &rabbitLink{conn: conn}
	if link.Channel, err = conn.Channel(); err == nil {
		err = link.Confirm(false)
	}
	if err != nil {
		link.drop()
		return nil, err
	}
	return link, nil
}

func (c *rabbitCluster) setUp() {
	until(5*time.Minute, c.whole)
	for topic, queue := range map[string]string{"orders": "billing", "invoices": "judge"} {
		link, err := dialRabbit(map[string]string{"orders": "b1", "invoices": "b2"}[topic])
		must(err)
		must(link.ExchangeDeclare(topic, "fanout", true, false, false, false, nil))
		_, err = link.QueueDeclare(queue, true, false, false, false, rabbitmq.Table{"x-queue-type": "quorum", "x-single-active-consumer": queue == "billing"})
		must(err)
		must(link.QueueBind(queue, topic, topic, false, nil))
		link.drop()
	}
}

func (*rabbitCluster) whole() error {
	for _, node := range nodes {
		link, err := dialRabbit(node)
		if err != nil {
			return err
		}
		link.drop()
	}
	return nil
}

func (*rabbitCluster) describe() string {
	said, _ := rabbitCommand("b3", "rabbitmqctl", "-s", "-t", "30", "list_queues", "name", "leader", "members").CombinedOutput()
	return strings.Join(strings.Fields(string(said)), " ")
}

func (c *rabbitCluster) nodeOf(role string) (string, error) {
	text := c.describe()
	if found := regexp.MustCompile(map[string]string{"orders": "billing", "group": "billing", "invoices": "judge"}[role] + ` rabbit@(b\d)`).FindStringSubmatch(text); found != nil {
		return found[1], nil
	}
	return "", errors.New(text)
}

func (c *rabbitCluster) send(ctx context.Context, o OrderPlaced, body []byte) error {
	link := &c.senders[o.Account%lanes]
	return c.turn.try(func(i int) (err error) {
		if *link == nil {
			if *link, err = dialRabbit(nodes[i]); err != nil {
				return err
			}
		}
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		promise, err := (*link).PublishWithDeferredConfirm("orders", "orders", true, false,
			rabbitmq.Publishing{Body: body, DeliveryMode: rabbitmq.Persistent, Headers: rabbitmq.Table{"name": "OrderPlaced"}})
		if err == nil {
			if stored, _ := promise.WaitContext(ctx); stored {
				return nil
			}
		}
		(*link).drop()
		*link = nil
		return errors.Join(errors.New("not confirmed"), err)
	})
}

// read acks a message only when it has been seen. It turns to another node when its connection ends.
func (c *rabbitCluster) read(ctx context.Context, see func(body []byte, at time.Time)) {
	for i := 2; ctx.Err() == nil; i++ {
		time.Sleep(200 * time.Millisecond)
		link, err := dialRabbit(nodes[i%3])
		if err != nil {
			continue
		}
		deliveries, err := link.Consume("judge", "", false, false, false, false, nil)
		for open := err == nil; open; {
			var one rabbitmq.Delivery
			select {
			case one, open = <-deliveries:
				if open {
					see(one.Body, time.Now())
					_ = one.Ack(false)
				}
			case <-ctx.Done():
				open = false
			}
		}
		link.drop()
	}
}
