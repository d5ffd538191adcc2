//go:build linux

// Command partitions sends orders to three processes of a service on a cluster of three brokers, causes faults, and then checks the table and the topic.
// The verdict uses only what the broker has confirmed, the service's own table, and a plain reader of the events.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	lanes    = 6 // senders, and Kafka's partitions
	accounts = 120
	longest  = 30 * time.Minute // of sending
)

type cluster interface {
	address() string
	start(node string) *process
	gently() syscall.Signal
	setUp()
	whole() error
	describe() string
	nodeOf(role string) (string, error)
	send(ctx context.Context, o OrderPlaced, body []byte) error
	read(ctx context.Context, see func(body []byte, at time.Time))
}

// turn is the node that the rig's clients use, until it fails them.
type turn struct{ at atomic.Int32 }

func (t *turn) try(use func(int) error) error {
	at := t.at.Load()
	err := use(int(at))
	if err != nil {
		t.at.CompareAndSwap(at, (at+1)%3)
	}
	return err
}

func brief() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 10*time.Second)
}

type intent struct {
	OrderPlaced
	tried, confirmed time.Time
}

type seen struct { // a row, or an event
	id int
	at time.Time
}

type rig struct {
	broker    string
	checklist bool
	hold      time.Duration
	cluster   cluster
	pool      *pgxpool.Pool
	postgres  *process
	running   map[string]*process
	began     time.Time
	faults    []*fault
	wrong     []string

	mu      sync.Mutex
	intents []intent
	events  []seen
	newest  [accounts]int // event
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == "service" {
		serve()
		return
	}
	r := &rig{running: map[string]*process{}, began: time.Now()}
	flag.BoolVar(&r.checklist, "checklist", true, "set what line 15 of the checklist asks for")
	flag.DurationVar(&r.hold, "hold", time.Minute, "how long a cut lasts; a killed node stays away for half of that")
	rate := flag.Int("rate", 10, "orders a second")
	limit := flag.Duration("limit", 35*time.Second, "fail if work stands for this much longer than a plain producer does; 0 for no limit")
	most := flag.Duration("for", longest, "skip the faults that would begin later than this after the start")
	flag.Parse()
	last := time.Now().Add(*most)
	scene := flag.Arg(0)
	var plan string
	r.broker, plan, _ = strings.Cut(scene, ":")
	rabbits := &rabbitCluster{}
	if r.checklist {
		rabbits.more = "net_ticktime = 20\n"
	}
	r.cluster = map[string]cluster{"kafka": &kafkaCluster{}, "nats": &natsCluster{}, "rabbitmq": rabbits}[r.broker]
	if r.cluster == nil {
		panic("a scene is BROKER:FAULT,FAULT; see README.md")
	}
	r.setUp()

	reading, stopReading := context.WithCancel(context.Background())
	sending, stopSending := context.WithTimeout(context.Background(), longest)
	var readers, senders sync.WaitGroup
	r.began = time.Now()
	readers.Go(func() { r.cluster.read(reading, r.see) })
	for _, machine := range machines {
		readers.Go(func() { r.probe(reading, machine) })
	}
	senders.Go(func() { r.send(sending, *rate) })
	time.Sleep(8 * time.Second)
	within(2*time.Minute, r.keepsUp)
	r.say("%s", r.cluster.describe())
	for name := range strings.SplitSeq(plan, ",") {
		if time.Now().After(last) && name != "create" || sending.Err() != nil {
			r.say("%s is skipped", name)
			continue
		}
		if name == "create" {
			r.create()
		} else if name != "" && !r.cause(name) {
			break
		}
	}
	stopSending()
	senders.Wait()
	within(90*time.Second, func() bool { return r.hasAllBefore(time.Now()) })
	time.Sleep(5 * time.Second) // for doubles
	r.look("at the end")
	stopReading()
	readers.Wait()
	for _, machine := range machines {
		_ = r.running[machine].cmd.Process.Signal(syscall.SIGTERM)
	}
	for _, machine := range machines {
		if p := r.running[machine]; !within(40*time.Second, p.ended) || !p.cmd.ProcessState.Success() {
			r.wrong = append(r.wrong, machine+" has not ended cleanly within 40 s of the last SIGTERM")
		}
	}
	if !r.judge(scene, *limit) {
		os.Exit(1)
	}
}

func (r *rig) say(format string, args ...any) {
	fmt.Printf("%s %5.0f  %s\n", time.Now().Format(time.TimeOnly), time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

func (r *rig) setUp() {
	self, err := os.Hostname()
	must(err)
	hosts := "127.0.0.1 localhost " + self + "\n"
	for _, node := range nodes {
		hosts += addressOf[node] + " " + node + " rabbit\n"
	}
	must(os.WriteFile(work("hosts"), []byte(hosts), 0o644))
	run(exec.Command("mount", "--bind", work("hosts"), "/etc/hosts")) // "ip netns exec" has given the rig mounts of its own
	for _, node := range nodes {
		r.running[node] = r.cluster.start(node)
	}
	r.setUpPostgres()
	r.cluster.setUp()
	r.say("the servers run")
	for _, machine := range machines {
		r.startService(machine)
	}
	for _, machine := range machines {
		if !within(3*time.Minute, func() bool {
			if r.running[machine].ended() {
				r.say("%s has ended at its first start", machine)
				time.Sleep(2 * time.Second)
				r.startService(machine)
			}
			return isReady(machine)
		}) {
			panic(machine + " has not started")
		}
	}
}

func (r *rig) startService(machine string, more ...string) {
	self, err := os.Executable()
	must(err)
	address := dsn("shop")
	if r.checklist {
		address += "&connect_timeout=3"
	}
	r.running[machine] = start(machine, on(machine, append([]string{
		"RIG_NAME=" + machine, "RIG_BROKER=" + r.broker, "RIG_ADDRESS=" + r.cluster.address(), "RIG_LISTEN=" + addressOf[machine] + ":8080",
		"RIG_TRAP=" + work("trap-"+machine), "ONCEBOX_POSTGRES_DSN=" + address,
	}, more...), "unshare", "--uts", "sh", "-c", `hostname "$RIG_NAME" && exec "$0" service`, self))
}

// send sends a tenth of the orders again, up to 20 s later. Each lane sends an order until it is confirmed, and only then the next.
func (r *rig) send(ctx context.Context, rate int) {
	var queues [lanes]chan OrderPlaced
	var senders sync.WaitGroup
	defer senders.Wait()
	grace, cancel := context.WithCancel(context.Background())
	context.AfterFunc(ctx, func() { time.AfterFunc(time.Minute, cancel) })
	for lane := range queues {
		queues[lane] = make(chan OrderPlaced, 100_000)
		defer close(queues[lane])
		senders.Go(func() {
			for o := range queues[lane] {
				body, _ := json.Marshal(o)
				tried := time.Now()
				for grace.Err() == nil && r.cluster.send(grace, o, body) != nil {
					time.Sleep(200 * time.Millisecond)
				}
				r.mu.Lock()
				if one := &r.intents[o.ID]; one.confirmed.IsZero() && grace.Err() == nil {
					one.tried, one.confirmed = tried, time.Now()
				}
				r.mu.Unlock()
			}
		})
	}
	random, again := rand.New(rand.NewPCG(1, 1)), map[int][]OrderPlaced{}
	r.mu.Lock()
	r.intents = make([]intent, 1) // a key of 0 counts as missing
	r.mu.Unlock()
	for id := 1; ctx.Err() == nil; id++ {
		time.Sleep(time.Until(r.began.Add(time.Duration(id) * time.Second / time.Duration(rate))))
		o := OrderPlaced{ID: id, Account: 1 + random.IntN(accounts-1), Cents: 1 + random.IntN(10_000)}
		r.mu.Lock()
		r.intents = append(r.intents, intent{OrderPlaced: o})
		r.mu.Unlock()
		if random.IntN(10) == 0 {
			at := id + random.IntN(2)*random.IntN(20*rate)
			again[at] = append(again[at], o)
		}
		for _, one := range slices.Insert(again[id], 0, o) {
			queues[one.Account%lanes] <- one
		}
		delete(again, id)
	}
}

func (r *rig) see(body []byte, at time.Time) {
	var event Invoiced
	must(json.Unmarshal(body, &event))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, seen{event.ID, at})
	r.newest[event.Account] = max(r.newest[event.Account], event.ID)
}

// hasAllBefore reports whether each account's events have reached the orders that were made before a time.
func (r *rig) hasAllBefore(when time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !slices.ContainsFunc(r.intents[1:], func(one intent) bool {
		return one.ID > r.newest[one.Account] && (one.confirmed.Before(when) && !one.confirmed.IsZero() || one.ID < len(r.intents)-300)
	})
}

func (r *rig) keepsUp() bool { return r.hasAllBefore(time.Now().Add(-4 * time.Second)) }
