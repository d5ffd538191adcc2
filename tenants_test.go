package oncebox_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/roles"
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
		require.Zero(t, m.tries("t99"))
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
