package oncebox_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/internal/triage/search"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

type (
	ordered struct {
		Order string `json:"order" once:"key"`
		Cents int64  `json:"cents" once:"same"`
	}
	returned struct {
		Of struct {
			Order int `json:"order" once:"key,nofingerprint"`
		} `json:"of"`
	}
	picked struct {
		Order string `json:"order" once:"key,nofingerprint"`
		Line  int    `json:"line" once:"key"`
	}
	tenanted struct {
		Order  string `json:"order" once:"key,nofingerprint"`
		Tenant string `json:"tenant"`
	}
)

func ignoring[T any](context.Context, *memory.Tx, T) error { return nil }

// billing has two types, and fails for an order without an amount.
func (m *simulation) billing() *simulated {
	s := m.service()
	oncebox.Handle(s, "billing", "orders", func(_ context.Context, _ *memory.Tx, one ordered) error {
		if one.Cents == 0 {
			return dedup.RetryAfter(errors.New("no rate for customer 4711"), time.Hour)
		}
		return nil
	})
	oncebox.Handle(s, "billing", "orders", ignoring[returned])
	return s
}

func (m *simulation) sendRaw(topic, typ string, payloads ...string) {
	for _, one := range payloads {
		msg := message.NewMessage(dedup.RandomMessageID(), []byte(one))
		msg.Metadata.Set("name", typ)
		m.broker.Send(topic, msg)
	}
}

// during runs a service, and calls look while it is idle.
func (m *simulation) during(s *simulated, look func()) {
	ctx, stop := context.WithCancel(m.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	defer func() { stop(); require.NoError(m.t, <-ended) }()
	time.Sleep(2 * time.Minute)
	look()
}

func (m *simulation) search(scope, text string) search.Answer {
	answer, err := search.Run(m.t.Context(), roles.Of(m.store), dedup.Key{Scope: scope, ID: text}, "")
	require.NoError(m.t, err)
	return answer
}

// says returns an answer in a line.
func says(answer search.Answer) string {
	var parts []string
	for _, one := range answer.Matches {
		parts = append(parts, strings.Join([]string{one.Whose, one.Type, one.State()}, " "))
	}
	for _, one := range answer.Misses {
		parts = append(parts, strings.Join(append([]string{"not " + one.Whose}, one.Doubts...), ", "))
	}
	if answer.Never() {
		parts = append(parts, "never")
	}
	return strings.Join(parts, "; ")
}

func TestSearch_NeedsOnlyTheKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		s := m.billing()
		oncebox.HandleLeased(s, "paying", "orders", consumer.SafeToRepeat(time.Hour), func(context.Context, ordered) (int, error) { return 1, nil }, nil)
		m.sendRaw("orders", "ordered", `{"order":"17","cents":5}`, `{"order":"18","cents":0}`, `{"ORDER":19,"cents":"5"}`,
			`{"order":"8e03978e-40d5-43e8-bc93-6894a57f9324","cents":5}`)
		m.sendRaw("orders", "returned", `{"of":{"order":17}}`, `{"of":{"order":20}}`)
		m.during(s, func() {
			for key, want := range map[string]string{
				"17":                               "billing ordered It was handled; billing returned It was handled; paying ordered It was handled",
				"18":                               "billing ordered It is deferred; paying ordered It was handled",
				"19":                               "billing ordered It is a dead letter; paying ordered It is a dead letter",
				"20":                               "billing returned It was handled; not paying",
				"#020":                             "not billing, it has a key that differs from this text only in letter case, quotes, accents, a # or zeros; not paying",
				`"20"`:                             "not billing, it has a key that differs from this text only in letter case, quotes, accents, a # or zeros; not paying",
				"'20'":                             "not billing, it has a key that differs from this text only in letter case, quotes, accents, a # or zeros; not paying",
				"8E03978E40D543E8BC936894A57F9324": "billing ordered It was handled; paying ordered It was handled",
				"21":                               "not billing; not paying; never",
				"5":                                "not billing; not paying; never", // a search tells nothing of other fields
			} {
				require.Equal(t, want, says(m.search(dedup.Global, key)), key)
			}
		})
	})
}

func TestSearch_DoesNotCallAStaleMessageHandled(t *testing.T) {
	t.Parallel()
	type changed struct {
		ID      string `json:"id" once:"key,nofingerprint"`
		Account string `json:"account" once:"order"`
		Version int64  `json:"version" once:"version"`
	}
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		s := m.billing()
		oncebox.Handle(s, "billing", "orders", ignoring[changed])
		s.Configure(func(c *oncebox.Settings) { c.Unordered = true })
		m.sendRaw("orders", "changed", `{"id":"new","account":"a","version":2}`, `{"id":"17","account":"a","version":1}`)
		m.sendRaw("orders", "ordered", `{"order":"17","cents":5}`)
		m.during(s, func() {
			require.Equal(t, "billing changed It was handled, or skipped as stale; billing ordered It was handled", says(m.search(dedup.Global, "17")))
		})
	})
}

func TestSearch_SaysWhichKeysItCannotMake(t *testing.T) {
	t.Parallel()
	const own = "the program makes its keys, which may differ from this text or have a scope"
	for name, c := range map[string]struct {
		add                    func(*simulated)
		payload                string
		scope, key, miss, find string
	}{
		"of several parts": {
			func(s *simulated) { oncebox.Handle(s, "c", "t", ignoring[picked]) }, `{"order":"17","line":2}`,
			dedup.Global, "2, 17", "the key of picked has several parts; give them with spaces or commas between: line order", "c picked It was handled",
		},
		"of a tenant": {
			func(s *simulated) {
				oncebox.Describe(s, oncebox.Type[tenanted]{Tenant: func(one tenanted) string { return one.Tenant }})
				oncebox.Handle(s, "c", "t", ignoring[tenanted])
			}, `{"order":"17","tenant":"acme"}`, "acme", "17", "the key of tenanted needs its tenant as the scope", "c tenanted It was handled",
		},
		"of a function": {
			func(s *simulated) {
				oncebox.Describe(s, oncebox.Type[tenanted]{Key: func(one tenanted) string { return "o-" + one.Order }})
				oncebox.Handle(s, "c", "t", ignoring[tenanted])
			}, `{"order":"17"}`, dedup.Global, "o-17", "a function makes the key of tenanted, which may differ from this text", "c tenanted It was handled",
		},
		"of the consumer": {
			func(s *simulated) {
				oncebox.Handle(s, "c", "t", ignoring[tenanted])
				s.Configure(func(set *oncebox.Settings) {
					set.Key = consumer.KeyFunc(func(*message.Message) (dedup.Key, error) { return dedup.Key{Scope: "eu", ID: "17"}, nil })
				})
			}, `{"order":"17"}`, "eu", "17", own, "c  It was handled",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := simulate(t)
				s := m.service()
				c.add(s)
				m.sendRaw("t", "", c.payload)
				m.during(s, func() {
					require.Equal(t, "not c, "+c.miss, says(m.search(dedup.Global, "17")))
					require.Equal(t, c.find, says(m.search(c.scope, c.key)))
				})
			})
		})
	}
}

func TestSearch_NeverSaysNeverOfWhatMayHaveHappened(t *testing.T) {
	t.Parallel()
	order := func(m *simulation) { m.sendRaw("orders", "ordered", `{"order":"17","cents":5}`) }
	for want, happen := range map[string]func(m *simulation, st *roles.Store){
		"not billing, it may have forgotten what it has handled before": func(m *simulation, _ *roles.Store) {
			order(m)
			m.run(m.billing(), time.Minute)
			time.Sleep(60 * 24 * time.Hour)
			m.run(m.billing(), time.Hour)
		},
		"billing ordered An operator has made the consumer forget it": func(m *simulation, st *roles.Store) {
			order(m)
			m.run(m.billing(), time.Minute)
			_, err := repair.ForgetClaim{Order: byAnn, Claim: m.search(dedup.Global, "17").Matches[0].Claim}.Do(m.t.Context(), st)
			require.NoError(m.t, err)
		},
		"a restore may have lost what was handled before": func(m *simulation, _ *roles.Store) {
			m.run(m.billing(), time.Minute)
			m.restore(m.store.Clone())
		},
		"not billing, it is paused": func(m *simulation, st *roles.Store) {
			m.run(m.billing(), time.Minute)
			_, err := repair.PauseConsumer{Order: byAnn, Consumer: "billing"}.Do(m.t.Context(), st)
			require.NoError(m.t, err)
			order(m)
		},
		"not billing, it has 1 dead letter in which no key could be found": func(m *simulation, _ *roles.Store) {
			m.sendRaw("orders", "ordered", `{"order":"17","ce`)
		},
		"not billing, messages of a type without a handler may wait": func(m *simulation, _ *roles.Store) {
			m.sendRaw("orders", "shipped", `{"order":"16"}`, `{"order":"17"}`)
		},
		"billing (observes) ordered It was handled": func(m *simulation, _ *roles.Store) {
			order(m)
			s := m.billing()
			s.Configure(func(set *oncebox.Settings) { set.Mode = dedup.Observe })
			m.run(s, time.Minute)
		},
		"billing tenanted It was handled": func(m *simulation, _ *roles.Store) { // by a deployment whose type is gone
			s := m.billing()
			oncebox.Handle(s, "billing", "orders", ignoring[tenanted])
			m.sendRaw("orders", "tenanted", `{"order":"17"}`)
			m.run(s, time.Minute)
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := simulate(t)
				happen(m, roles.Of(m.store))
				m.during(m.billing(), func() {
					answer := m.search(dedup.Global, "17")
					require.Contains(t, says(answer), want)
					require.False(t, answer.Never())
				})
				require.False(t, m.search(dedup.Global, "99").Never(), "no process reads")
			})
		})
	}
}

func TestLetter_SaysItsTypeAndWhatToDo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sent, payload, typ string
		flaw               triage.Flaw
		cause, advice      string
	}{
		{"ordered", `{"order":"secret","cents":"5"}`, "ordered", triage.Misfit, `payload does not fit oncebox_test.ordered: JSON field \"cents\"`, "deploy a type whose field takes that value"},
		{"ordered", `{"order":"secret`, "ordered", triage.Undecodable, "payload of # bytes is not JSON", "deploy a Decode"},
		{"ordered", "\xff\xfesecret", "ordered", triage.Undecodable, "payload of # bytes is not JSON", "deploy a Decode"},
		{"ordered", `{"id":"secret","cents":5}`, "ordered", triage.MissingKey, `key: JSON field \"order\": is missing`, "send it again with that value"},
		{"shipped", `{"order":"secret"}`, "shipped", triage.NoHandler, `type \"shipped\" has no handler`, "deploy a handler or an alias"},
		{"Ann Secret", `{"order":"secret"}`, "", triage.NoHandler, "type (a name of # bytes in name) has no handler", "deploy a handler or an alias"},
		{"", `{"order":"secret","cents":5}`, "", triage.UnclearType, "message names no type", "deploy a TypeOf"},
	} {
		t.Run(string(c.flaw), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := simulate(t)
				m.sendRaw("orders", c.sent, c.payload)
				m.run(m.billing(), time.Minute)
				st := roles.Of(m.store)
				letters, err := repair.ListLetters{}.Find(t.Context(), st, 10)
				require.NoError(t, err)
				require.Len(t, letters, 1)
				contracts, err := triage.ContractsOf(t.Context(), st)
				require.NoError(t, err)
				one := letters[0]
				require.Equal(t, []any{dedup.ClassInvalidKey, store.NoKey, c.flaw, c.typ}, []any{one.Letter.Class, one.Prospect, triage.FlawOf(one.Letter), contracts.TypeOf(one)})
				next := repair.LetterText(repair.ForLetter(st, one, triage.Undoing{}), one.Letter)
				require.Contains(t, next, c.advice)
				require.Contains(t, repair.WordsFor(one).Why, c.advice)
				require.Contains(t, m.log.String(), `cause="`+c.cause)
				require.NotRegexp(t, `(?i)secret|a31056e4|Config\.Key`, m.log.String()+next+one.Letter.Reason)
			})
		})
	}
}

func TestRun_BeginsItsLogWithTheService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		m.run(m.billing(), time.Second)
		first, _, _ := strings.Cut(m.log.String(), "\n")
		require.Contains(t, first, `msg="service has started" consumers=[billing]`)
	})
}

func TestRun_CountsForTheConsole(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := simulate(t)
		s := m.billing()
		oncebox.Handle(s, "announcing", "orders", func(ctx context.Context, _ *memory.Tx, one ordered) error { return oncebox.Publish(ctx, "news", one) })
		m.sendRaw("orders", "ordered", `{"order":"1","cents":5}`, `{"order":"1","cents":5}`, `{"order":"2","cents":5}`, `{"order":"3","cents":0}`, `{`)
		m.run(s, time.Minute)
		counted, err := servicestate.LoadTraffic(t.Context(), roles.Of(m.store))
		require.NoError(t, err)
		require.Equal(t, servicestate.Counts{Handled: 2, Duplicates: 1, Failed: 2}, counted.HourOf("billing", time.Now()).Sum())
		require.Equal(t, servicestate.Counts{Handled: 3}, counted.HourOf(servicestate.TrafficOutbox, time.Now()).Sum())
	})
}
