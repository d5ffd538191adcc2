package oncebox_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store/memory"
)

type newsletter struct {
	Tenant string `json:"tenant"`
	ID     int    `json:"id" once:"key,nofingerprint"`
}

// mailer is a running service whose handler fails for some tenants.
type mailer struct {
	*simulation
	service *simulated
	sent    int

	mu       sync.Mutex
	refusals map[string]error
	tried    map[string]int
	poisoned int // so many of the first messages always fail
}

// mailings are the ways in which a mailer may be wired.
var mailings = map[string]func(*oncebox.Settings){
	"plain":          func(*oncebox.Settings) {},
	"leased":         func(*oncebox.Settings) {},
	"lanes":          func(c *oncebox.Settings) { c.Concurrency = 16 },
	"batch":          func(c *oncebox.Settings) { c.Batch = 50 },
	"no defer":       func(c *oncebox.Settings) { c.NoDefer = true },
	"no defer lanes": func(c *oncebox.Settings) { c.NoDefer, c.Concurrency = true, 16 },
	"own key":        func(c *oncebox.Settings) { c.Key = consumer.JSONFields("id") },
}

func eachMailer(t *testing.T, ways []string, more func(*oncebox.Settings), test func(*testing.T, *mailer)) {
	t.Helper()
	t.Parallel()
	for _, way := range ways {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := &mailer{simulation: simulate(t), refusals: make(map[string]error), tried: make(map[string]int)}
				m.service = m.simulation.service()
				oncebox.Describe(m.service, oncebox.Type[newsletter]{Tenant: func(one newsletter) string { return one.Tenant }})
				book := func(_ context.Context, tx *memory.Tx, one newsletter, _ string) error {
					return tx.Append(one.Tenant, fmt.Sprintln(one.ID))
				}
				if way == "leased" {
					oncebox.HandleLeased(m.service, "mailing", "mails", consumer.Manual(), func(ctx context.Context, one newsletter) (string, error) { return "", m.try(ctx, one) }, book)
				} else {
					oncebox.Handle(m.service, "mailing", "mails", func(ctx context.Context, tx *memory.Tx, one newsletter) error {
						return errors.Join(m.try(ctx, one), book(ctx, tx, one, ""))
					})
				}
				m.service.Configure(func(c *oncebox.Settings) { mailings[way](c); more(c) })
				stopped := make(chan error)
				go func() { stopped <- m.service.Run(t.Context()) }()
				t.Cleanup(func() { require.NoError(t, <-stopped) })
				time.Sleep(10 * time.Second)
				test(t, m)
			})
		})
	}
}

var (
	allMailings       = []string{"plain", "leased", "lanes", "batch", "no defer", "no defer lanes", "own key"}
	deferringMailings = []string{"plain", "leased", "lanes", "batch"}
	errRevoked        = dedup.NoEffect(errors.New("the API key is revoked"))
	errOverQuota      = dedup.RetryAfter(dedup.NotNow(dedup.NoEffect(errors.New("the quota is used up"))), time.Hour)
)

func asIs(*oncebox.Settings) {}

func (m *mailer) try(ctx context.Context, one newsletter) error {
	for name := range oncebox.MessageFrom(ctx).Metadata {
		if strings.HasPrefix(name, "oncebox_deferred") {
			m.t.Errorf("the handler sees the header %s", name)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tried[one.Tenant]++
	if one.ID <= m.poisoned {
		return errRevoked
	}
	return m.refusals[one.Tenant]
}

func (m *mailer) refuse(tenant string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refusals[tenant] = err
}

func (m *mailer) tries(tenant string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tried[tenant]
}

func (m *mailer) send(tenant string, count int) {
	for range count {
		m.sent++
		m.broker.Send("mails", consumertest.Value(m.t, m.service, newsletter{tenant, m.sent})())
	}
}

func (m *mailer) booked(tenant string) int {
	lines, _ := m.store.Value(tenant)
	return len(strings.Fields(lines))
}

// waiting counts the deferred messages by their tenant and cause.
func (m *mailer) waiting() map[string]int64 {
	lanes, err := triage.LanesOf(m.t.Context(), roles.Of(m.store), "", 1000)
	require.NoError(m.t, err)
	counts := make(map[string]int64)
	for _, one := range triage.GroupLanes(lanes) {
		counts[one.Tenant+": "+one.Cause] = one.Messages
	}
	return counts
}

func TestTenant_ThatAsksToWaitSetsOffNoBrake(t *testing.T) {
	eachMailer(t, allMailings, asIs, func(t *testing.T, m *mailer) {
		m.refuse("big", errOverQuota)
		m.send("big", 150)
		m.send("small", 20)
		time.Sleep(500 * time.Millisecond)
		tried := m.tries("big") // a batch that fails runs its first message again alone
		require.Equal(t, 20, m.booked("small"))
		require.True(t, tried == 150 || strings.HasSuffix(t.Name(), "batch") && tried > 150 && tried < 160, tried)
		m.refuse("big", nil)
		time.Sleep(time.Hour + time.Minute)
		require.Equal(t, []int{tried + 150, 150}, []int{m.tries("big"), m.booked("big")})
		require.NotRegexp(t, "all messages|level=WARN.*(fail|unavailable)", m.log.String())
		require.Contains(t, m.log.String(), "message waits, as its handler has asked")
	})
}

func TestTenant_WhoseMessagesFailIsBrakedAlone(t *testing.T) {
	eachMailer(t, allMailings, asIs, func(t *testing.T, m *mailer) {
		m.refuse("big", errRevoked)
		m.send("big", 200)
		for range 20 {
			m.send("small", 1)
			m.send("big", 5)
		}
		time.Sleep(500 * time.Millisecond)
		require.Equal(t, 20, m.booked("small"))

		time.Sleep(5 * time.Minute)
		require.Empty(t, m.forecasts(), "its messages keep their attempts")
		require.Less(t, m.tries("big"), 32+16+5*60*6/5+2, "what sets the brake off, what runs beside that, and the probes")
		require.Contains(t, m.log.String(), feedback.TenantBrakeOn)
		require.NotContains(t, m.log.String(), feedback.BrakeOn)
		require.NotContains(t, m.log.String(), "big")
		require.Regexp(t, `message has failed, and is retried.* claim=[0-9a-f-]{36}`, m.log.String())

		m.refuse("big", nil)
		time.Sleep(3 * time.Minute)
		require.Equal(t, []int{300, 20}, []int{m.booked("big"), m.tries("small")})
		require.Contains(t, m.log.String(), feedback.TenantBrakeOff)
	})
}

func TestTenants_ThatFailTogetherDoNotHoldUpAnother(t *testing.T) {
	eachMailer(t, deferringMailings, asIs, func(t *testing.T, m *mailer) {
		for second := range 80 {
			for _, tenant := range []string{"a", "b", "c"} {
				m.refuse(tenant, errRevoked)
				m.send(tenant, 3)
			}
			if second%10 == 9 {
				m.send("small", 1)
			}
			if time.Sleep(time.Second); second%10 == 2 {
				require.Equal(t, second/10, m.booked("small"), "in second %d", second)
			}
		}
	})
}

func TestTenant_WithPoisonedMessagesHasItsOthersHandledSoon(t *testing.T) {
	eachMailer(t, deferringMailings, asIs, func(t *testing.T, m *mailer) {
		m.mu.Lock()
		m.poisoned = 100
		m.mu.Unlock()
		m.send("big", 120)
		time.Sleep(2 * time.Minute)
		require.Equal(t, 20, m.booked("big"))
	})
}

func TestTenants_ThatAllFailSetOffTheBrakeOfAll(t *testing.T) {
	eachMailer(t, deferringMailings, asIs, func(t *testing.T, m *mailer) {
		for i := range 300 {
			m.refuse(fmt.Sprint("t", i%100), errRevoked)
			m.send(fmt.Sprint("t", i%100), 1)
		}
		time.Sleep(10 * time.Second)
		require.Contains(t, m.log.String(), feedback.BrakeOn)
		m.mu.Lock()
		defer m.mu.Unlock()
		require.LessOrEqual(t, len(m.tried), 32+16+11, "what sets the brake off, what runs beside that, and the probes")
	})
}

func TestTenant_LeavesRoomInTheDeferralAndIsShownWithItsCause(t *testing.T) {
	eachMailer(t, deferringMailings, func(c *oncebox.Settings) { c.Defer.Limit = 40 }, func(t *testing.T, m *mailer) {
		m.refuse("big", errOverQuota)
		m.refuse("small", errRevoked)
		m.send("big", 100)
		time.Sleep(time.Second)
		m.send("small", 3)
		time.Sleep(500 * time.Millisecond)
		require.Equal(t, map[string]int64{"big: the quota is used up": 50, "small: the API key is revoked": 3}, m.waiting())

		m.refuse("small", errOverQuota)
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int64{"big: the quota is used up": 50, "small: the quota is used up": 3}, m.waiting())
	})
}

type stockLevel struct {
	Tenant  string `json:"tenant"`
	ID      int    `json:"id" once:"key,nofingerprint"`
	Article string `json:"article" once:"order"`
	Version int    `json:"version" once:"version"`
}

// stockroom is a program whose tenants fail at random.
type stockroom struct {
	*simulation
	concurrency, batch int
	rebuilds           bool
	refusals           sync.Map // errors by tenant
}

func (r *stockroom) service() *simulated {
	s := r.simulation.service()
	oncebox.Describe(s, oncebox.Type[stockLevel]{Tenant: func(one stockLevel) string { return one.Tenant }})
	for _, name := range r.consumers() {
		oncebox.Handle(s, name, "levels", func(_ context.Context, tx *memory.Tx, one stockLevel) error {
			refusal, _ := r.refusals.Load(one.Tenant)
			err, _ := refusal.(error)
			return errors.Join(tx.Append(name+one.Tenant+one.Article, fmt.Sprintln(one.ID)), err)
		})
	}
	s.Configure(func(c *oncebox.Settings) {
		c.Concurrency, c.Batch, c.Defer.OnDead = r.concurrency, r.batch, consumer.HoldKey
	})
	if r.rebuilds {
		s.Configure(func(c *oncebox.Settings) { c.Rebuilds = "stock" }, "stock-2")
	}
	return s
}

func (r *stockroom) consumers() []string {
	if r.rebuilds {
		return []string{"stock", "stock-2"}
	}
	return []string{"stock"}
}

// Each step of a history ends with a restart. Versions rise, so a message that is passed would be skipped as stale.
func TestTenants_KeepTheirOrderThroughBrakesPausesAndARebuild(t *testing.T) {
	t.Parallel()
	first, braked := extent.Seed(t), 0
	for seed := range uint64(extent.Of(3, 12)) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(first, seed))
			r := &stockroom{simulation: simulate(t), concurrency: 8 * random.IntN(2)}
			if r.concurrency == 0 {
				r.batch = 20 * random.IntN(2)
			}
			want, sent, pause := make(map[string]string), 0, servicestate.PauseOrder{Consumer: "stock", Who: "ann", Why: "a test"}
			r.run(r.service(), 10*time.Second)
			for step := range 8 {
				r.refusals.Store("a", []error{errRevoked, errRevoked, errRevoked, errOverQuota, nil}[random.IntN(5)])
				r.refusals.Store("b", []error{errRevoked, nil, nil}[random.IntN(3)])
				r.rebuilds = r.rebuilds || random.IntN(6) == 0
				s := r.service()
				for range 100 {
					sent++
					one := stockLevel{[]string{"a", "a", "a", "b", "c"}[random.IntN(5)], sent, fmt.Sprint(random.IntN(20 * (step + 4))), sent}
					want[one.Tenant+one.Article] += fmt.Sprintln(one.ID)
					for range 1 + random.IntN(8)/7 {
						r.broker.Send("levels", consumertest.Value(t, s, one)())
					}
				}
				if random.IntN(3) == 0 {
					time.AfterFunc(time.Duration(random.IntN(2000))*time.Millisecond, func() {
						_, err := servicestate.Pause(t.Context(), roles.Of(r.store), pause)
						assert.NoError(t, err)
					})
				}
				r.run(s, time.Duration(3+random.IntN(40))*time.Second)
				_, err := servicestate.Resume(t.Context(), roles.Of(r.store), pause)
				require.NoError(t, err)
			}
			r.refusals.Clear()
			r.run(r.service(), time.Minute)
			for _, one := range r.forecasts() {
				r.do(repair.Redrive{Order: byAnn, Letters: only(one)})
			}
			time.Sleep(time.Hour)
			r.run(r.service(), 5*time.Minute)
			for key, lines := range want {
				for _, name := range r.consumers() {
					require.Equal(t, lines, r.lines(name+key), "history %d: %s at %s", seed, key, name)
				}
			}
			if strings.Contains(r.log.String(), feedback.TenantBrakeOn) {
				braked++
			}
		})
	}
	require.NotZero(t, braked, "no history has reached the brake")
}
