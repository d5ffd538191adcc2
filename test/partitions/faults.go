//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type fault struct {
	name, victim   string
	at, over, well time.Time // began; was mended; all had caught up
	trapped        int       // how many transactions the victim has left open; each holds up one account
}

var web = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func get(machine, path string) (int, string) {
	answer, err := web.Get("http://" + addressOf[machine] + ":8080" + path)
	if err != nil {
		return 0, "no answer"
	}
	defer answer.Body.Close()
	body, _ := io.ReadAll(answer.Body)
	return answer.StatusCode, string(body)
}

func isReady(machine string) bool { status, _ := get(machine, "/ready"); return status == 200 }

func oneLine(text string, most int) string {
	text = strings.Join(strings.Fields(text), " ")
	return text[:min(len(text), most)]
}

// probe tells of each change of /ready.
func (r *rig) probe(ctx context.Context, machine string) {
	for last := 200; ctx.Err() == nil; time.Sleep(2 * time.Second) {
		if status, body := get(machine, "/ready"); status != last {
			last = status
			r.say("    /ready of %s: %d %s", machine, status, oneLine(body, 200))
		}
	}
}

// look shows what an operator would see.
func (r *rig) look(when string) {
	said, _ := r.command("stuck").CombinedOutput()
	r.say("    oncebox stuck, %s: %s", when, oneLine(string(said), 900))
	for _, machine := range machines {
		if filtered["hub"] && r.running[machine].ended() {
			continue
		}
		_, text := get(machine, "/metrics")
		_ = os.WriteFile(fmt.Sprintf("%s/metrics-%04.0f-%s.txt", need("RIG_OUT"), time.Since(r.began).Seconds(), machine), []byte(text), 0o644)
	}
}

// lasts lets a fault last, and looks at it near its end.
func (r *rig) lasts(f *fault, length time.Duration) {
	time.Sleep(time.Until(f.at.Add(length - 8*time.Second)))
	r.look("during the fault")
	time.Sleep(time.Until(f.at.Add(length)))
}

// busiest is the machine that has written most of the last rows.
func (r *rig) busiest() string {
	machine := r.ask(`SELECT mode() WITHIN GROUP (ORDER BY process) FROM (SELECT process FROM invoice ORDER BY n DESC LIMIT 60) last`)
	if !slices.Contains(machines, machine) {
		panic(machine)
	}
	return machine
}

// nodeOf also knows the role "link": the node to which the busiest process is connected.
func (r *rig) nodeOf(role string) (node string) {
	if role == "link" {
		links := run(on(r.busiest(), nil, "ss", "-Htn", "state", "established"))
		return slices.MaxFunc(nodes, func(a, b string) int {
			return strings.Count(links, addressOf[a]+":") - strings.Count(links, addressOf[b]+":")
		})
	}
	if slices.Contains(nodes, role) {
		return role
	}
	until(time.Minute, func() (err error) { node, err = r.cluster.nodeOf(role); return err })
	return node
}

// catch returns when a handler of the machine has written its row, and has not committed.
func (r *rig) catch(machine string) {
	trap := work("trap-" + machine)
	_ = os.Remove(trap + ".id")
	must(os.WriteFile(trap, nil, 0o644))
	within(20*time.Second, func() bool { _, err := os.Stat(trap + ".id"); return err == nil })
	id, err := os.ReadFile(trap + ".id")
	must(err)
	r.say("    order %s is within its transaction", id)
}

// leftOpen waits 5 s, and counts the machine's transactions that have stood still since.
func (r *rig) leftOpen(machine string) int {
	time.Sleep(5 * time.Second)
	open, err := strconv.Atoi(r.ask(`SELECT count(*)::text FROM pg_stat_activity WHERE client_addr = $1::text::inet AND state = 'idle in transaction'
		AND state_change < now() - interval '4 s'`, addressOf[machine]))
	must(err)
	return open
}

func (r *rig) sessionsOf(machine string) string {
	return r.ask(`SELECT count(*) || ' sessions, ' || count(xact_start) || ' transactions' FROM pg_stat_activity WHERE client_addr = $1::text::inet`, addressOf[machine])
}

// create restarts a process with Create, and with a consumer of a missing topic.
func (r *rig) create() {
	r.running["s3"].stop(syscall.SIGTERM, 40*time.Second)
	r.startService("s3", "RIG_CREATE=true")
	within(time.Minute, func() bool { return isReady("s3") })
	r.say("create: %s", r.cluster.describe())
}

// cause plays one fault, and reports whether the service has caught up after it.
func (r *rig) cause(name string) bool {
	f := &fault{name: name}
	kind, role, _ := strings.Cut(name, "-")
	begin := func(victim string) {
		f.victim, f.at = victim, time.Now()
		r.say("%s: %s", name, victim)
	}
	restart := func(node string) { r.running[node] = r.cluster.start(node) }
	peers := map[string][]string{"broker": nodes, "postgres": {"pg"}, "all": everyone}
	switch kind {
	case "calm":
		begin("nobody")
		r.lasts(f, r.hold/2)
	case "kill":
		begin(r.nodeOf(role))
		r.running[f.victim].kill()
		r.lasts(f, r.hold/2)
		restart(f.victim)
	case "killtwo":
		begin("b1 b2")
		r.running["b1"].kill()
		r.running["b2"].kill()
		r.lasts(f, r.hold/2)
		restart("b1")
		restart("b2")
	case "roll":
		begin("each node")
		for _, node := range nodes {
			r.running[node].stop(r.cluster.gently(), time.Minute)
			restart(node)
			time.Sleep(5 * time.Second)
			within(3*time.Minute, func() bool { return r.cluster.whole() == nil })
			r.say("    %s is back", node)
		}
	case "cut", "split":
		begin(r.nodeOf(role))
		cut(f.victim, map[string][]string{"cut": everyone, "split": nodes}[kind]...)
		r.lasts(f, r.hold)
	case "deploy": // a process starts while a node is silent
		begin(r.nodeOf(role))
		cut(f.victim, everyone...)
		time.Sleep(20 * time.Second)
		from := time.Now()
		inTime := r.running["s3"].stop(syscall.SIGTERM, 40*time.Second)
		r.say("    s3 after SIGTERM: in time %v, %v, after %.0f s", inTime, r.running["s3"].cmd.ProcessState, time.Since(from).Seconds())
		from = time.Now()
		r.startService("s3")
		ready := within(r.hold, func() bool {
			if r.running["s3"].ended() {
				r.say("    s3 has ended at its start: %v", r.running["s3"].cmd.ProcessState)
				r.startService("s3")
			}
			return isReady("s3")
		})
		r.say("    s3 ready: %v, after %.0f s", ready, time.Since(from).Seconds())
	case "lose": // a process loses the broker, Postgres, or all
		begin(r.busiest())
		cut(f.victim, peers[role]...)
		f.trapped = r.leftOpen(f.victim)
		r.lasts(f, r.hold)
	case "term": // and is then told to stop
		begin(r.busiest())
		cut(f.victim, peers[role]...)
		f.trapped = r.leftOpen(f.victim)
		inTime := r.running[f.victim].stop(syscall.SIGTERM, 40*time.Second)
		r.say("    after SIGTERM: in time %v, %v, after %.0f s", inTime, r.running[f.victim].cmd.ProcessState, time.Since(f.at).Seconds()-5)
		heal()
		r.startService(f.victim)
	case "die": // a machine goes silent for good within a handler's transaction, and is replaced when the others have caught up
		victim := r.busiest()
		r.catch(victim)
		begin(victim)
		cut(victim, everyone...)
		r.running[victim].kill()
		f.trapped = r.leftOpen(victim)
		r.say("    it leaves %s", r.sessionsOf(victim))
		r.lasts(f, 40*time.Second)
		r.say("    caught up: %v; it still has %s", within(2*r.hold, r.keepsUp), r.sessionsOf(victim))
		heal()
		r.startService(victim)
	case "full": // Postgres's disk of data, or that of its log
		begin(role)
		fill(role)
		r.lasts(f, r.hold)
		must(os.Remove(work(role, "ballast")))
		if time.Sleep(time.Second); r.postgres.ended() {
			r.say("    Postgres has ended, and is started again")
			r.startPostgres()
		}
	default:
		panic("unknown fault " + name)
	}
	heal()
	f.over = time.Now()
	r.say("    mended")
	within(3*time.Minute, func() bool { return r.cluster.whole() == nil })
	time.Sleep(10 * time.Second)
	well := within(150*time.Second, r.keepsUp)
	f.well = time.Now()
	r.faults = append(r.faults, f)
	r.look(fmt.Sprintf("afterwards (caught up: %v)", well))
	if !well {
		r.wrong = append(r.wrong, "not caught up after "+name)
	}
	for _, machine := range machines {
		if p := r.running[machine]; p.ended() {
			r.wrong = append(r.wrong, fmt.Sprintf("%s has ended unasked in %s: %v", machine, name, p.cmd.ProcessState))
			r.startService(machine)
		}
	}
	return well
}
