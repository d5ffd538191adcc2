package upgrades

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/test/random/histories/upgrades/shop"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// play is a story as it is being played. Each database runs the same services: "first", and "second" with the consumers that
// have that word.
type play struct {
	*bed
	databases    []*database // those that the story uses
	consumers    script.Story
	release, new *worker // new is nil if the release runs alone
	verbose      bool
	judgedAlone  bool // so all retries are played to their end

	upgraded map[string]bool      // by service
	running  map[string][]process // likewise
	starts   int
	rotated  int
	// aged means that the stores' clocks have jumped, so that running services take each other for gone. noticed is when
	// they have seen the latest start since.
	aged    bool
	noticed time.Time
	books
}

// process is a service that runs on one database.
type process struct {
	in *worker
	id string
}

var services = []string{"first", "second"}

// verbs are what a step can do. A stopped service starts when a step needs it.
var verbs = map[string]func(*play, context.Context, script.Step) error{
	"consumer": func(*play, context.Context, script.Step) error { return nil }, // it is there from the start
	"send":     (*play).send,
	// These name a service, or "all". With "overlap" the new process starts before the old one stops. With "migrate" the tables
	// are migrated first.
	"upgrade":  (*play).deploy,
	"rollback": (*play).deploy,
	// What is sent next waits in the stream for the next deployment.
	"stop": func(p *play, ctx context.Context, _ script.Step) error {
		return cmp.Or(p.rest(ctx), p.stop(services...))
	},
	// The account gets a new API key.
	"rotate": func(p *play, ctx context.Context, _ script.Step) error {
		err := p.rest(ctx)
		p.rotated++
		return cmp.Or(err, p.stop(services...))
	},
	"retry": (*play).retry,
	"mend":  (*play).mend,
	// Nothing is sent for two days, after which the sweeper deletes the consumers' reports.
	"quiet": (*play).quiet,
}

// run returns the books at the end of a story. Errors include a *fault.
func (p *play) run(ctx context.Context, s script.Story) (_ books, err error) {
	p.upgraded, p.running, p.databases = map[string]bool{}, map[string][]process{}, p.bed.databases[:databasesOf(s)]
	p.consumers = consumersOf(s)
	p.bank.empty()
	defer func() { err = cmp.Or(err, p.stop(services...)) }()
	if err := p.inEach(func(d *database) error { return d.empty(ctx) }); err != nil {
		return p.books, err
	}
	if err := p.rest(ctx); err != nil { // or it would be chance whether a service knows of the other at its first message
		return p.books, err
	}
	for _, one := range append(slices.Clone(s), script.Step{Verb: "mend"}) {
		if p.verbose {
			fmt.Println(one)
		}
		if err := verbs[one.Verb](p, ctx, one); err != nil {
			return p.books, err
		}
	}
	err = p.read(ctx)
	for round := 0; p.judgedAlone && err == nil && round < mostRetries && slices.ContainsFunc(p.leftovers, leftover.waits); round++ {
		err = cmp.Or(p.after(ctx, 6*time.Hour), p.read(ctx))
	}
	return p.books, err
}

// mostRetries is twice what a message takes to use up its attempts.
const mostRetries = 20

func consumersOf(s script.Story) script.Story {
	return slices.DeleteFunc(slices.Clone(s), func(one script.Step) bool { return one.Verb != "consumer" })
}

func databasesOf(s script.Story) int {
	if slices.ContainsFunc(s, func(one script.Step) bool { return one.Has("abroad") }) {
		return 2
	}
	return 1
}

func (p *play) inEach(do func(*database) error) (err error) {
	for _, d := range p.databases {
		err = cmp.Or(err, do(d))
	}
	return err
}

func (p *play) workerOf(service string) *worker {
	if p.new != nil && p.upgraded[service] {
		return p.new
	}
	return p.release
}

// noticeWithin is for how long a process goes by the contracts that it has read. Nothing outside shows when that is over. Until then it
// is chance, in each release, whether the type of a consumer that has just come back is skipped by the others, or kept.
const noticeWithin = 2 * time.Second

// start adds a process on each database.
func (p *play) start(service string) error {
	own := slices.DeleteFunc(slices.Clone(p.consumers), func(one script.Step) bool { return one.OneOf(services[0], services...) != service })
	if len(own) == 0 {
		return nil
	}
	defer func() {
		if p.aged && len(p.running) > 1 {
			p.noticed = time.Now().Add(noticeWithin)
		}
	}()
	return p.inEach(func(d *database) error {
		p.starts++
		one := process{p.workerOf(service), fmt.Sprint(p.name, "-", service, "-", p.starts)}
		err := one.in.do("Start", shop.Service{
			ID: one.id, Database: d.address, Provider: p.provider.URL, APIKey: fmt.Sprint("sk_test_", p.rotated), Consumers: own, Verbose: p.verbose,
		})
		if err == nil {
			p.running[service] = append(p.running[service], one)
		}
		return err
	})
}

func (p *play) stop(services ...string) (err error) {
	for _, service := range services {
		err = cmp.Or(err, stopAll(p.running[service]))
		delete(p.running, service)
	}
	return err
}

func stopAll(processes []process) (err error) {
	for _, one := range processes {
		err = cmp.Or(err, one.in.do("Stop", one.id))
	}
	return err
}

// rest starts the services that don't run, and waits until they have nothing to do.
func (p *play) rest(ctx context.Context) error {
	for _, service := range services {
		if p.running[service] == nil {
			if err := p.start(service); err != nil {
				return err
			}
		}
	}
	began := time.Now()
	return p.inEach(func(d *database) error {
		for ; time.Since(began) < shop.Patience; <-time.After(20*time.Millisecond + time.Since(began)/5) { // polls must not slow a slow machine
			if is, err := d.isAtRest(ctx, len(p.consumers)); is || err != nil {
				return err
			}
		}
		return &fault{verdict: "stalled", what: "the services", why: "they do not come to rest"}
	})
}

func (p *play) send(ctx context.Context, step script.Step) error {
	<-time.After(time.Until(p.noticed))
	m := sent{step, fmt.Sprint(step.Name, "/", len(p.sent))}
	p.sent = append(p.sent, m)
	d := p.databases[m.database()]
	if how := m.OneOf("", "unanswered", "throttled"); how != "" {
		p.bank.trouble(m.Name, how)
	}
	if m.Has("fails") {
		if err := d.exec(ctx, `INSERT INTO trouble VALUES ($1)`, m.Name); err != nil {
			return err
		}
	}
	return d.publish(ctx, m)
}

func (p *play) deploy(ctx context.Context, step script.Step) error {
	if len(p.running) > 0 {
		if err := p.rest(ctx); err != nil {
			return err
		}
	}
	if p.new != nil && step.Has("migrate") {
		if err := p.inEach(func(d *database) error { return p.new.do("Migrate", d.address) }); err != nil {
			return err
		}
	}
	for _, service := range services {
		if step.Name != service && step.Name != "all" || p.upgraded[service] == (step.Verb == "upgrade") {
			continue
		}
		former := p.running[service]
		p.upgraded[service], p.running[service] = step.Verb == "upgrade", nil
		var err error
		if step.Has("overlap") {
			err = cmp.Or(p.start(service), stopAll(former))
		} else {
			err = cmp.Or(stopAll(former), p.start(service))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// after lets time pass on the stores' clocks, and all happen that is then due.
func (p *play) after(ctx context.Context, length time.Duration) error {
	p.aged = true
	if err := p.inEach(func(d *database) error { return d.pass(ctx, length) }); err != nil {
		return err
	}
	return p.rest(ctx)
}

func (p *play) retry(ctx context.Context, _ script.Step) error {
	if err := p.rest(ctx); err != nil {
		return err
	}
	return p.after(ctx, 2*shop.Pause)
}

func (p *play) mend(ctx context.Context, _ script.Step) error {
	if err := p.rest(ctx); err != nil {
		return err
	}
	p.bank.mend()
	if err := p.inEach(func(d *database) error { return d.exec(ctx, `DELETE FROM trouble`) }); err != nil {
		return err
	}
	return p.after(ctx, 2*shop.Pause)
}

func (p *play) quiet(ctx context.Context, step script.Step) error {
	if err := p.mend(ctx, step); err != nil { // or the provider would forget the calls that wait
		return err
	}
	if err := p.after(ctx, 48*time.Hour); err != nil {
		return err
	}
	return p.inEach(func(d *database) error { return p.workerOf(services[0]).do("Sweep", d.address) })
}

func (p *play) read(ctx context.Context) error {
	p.items, p.leftovers = slices.Clone(p.bank.charged()), nil
	for i, d := range p.databases {
		effects, err := collect[item](ctx, d, readEffects, i)
		if err != nil {
			return err
		}
		leftovers, err := collect[leftover](ctx, d, readLeftovers, i)
		if err != nil {
			return err
		}
		p.items, p.leftovers = append(p.items, effects...), append(p.leftovers, leftovers...)
	}
	return nil
}
