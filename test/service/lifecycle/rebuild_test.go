package lifecycle_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/erasure"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func rebuildOf(r role) role {
	r.Name, r.Rebuilds = rebuilt, r.Name
	return r
}

// history has a consumer handle new entries, and leaves it running.
func (b *bed) history(r role, entries int) *process {
	b.t.Helper()
	p := b.start(r)
	b.send(entries)
	b.handlesFrom(r.Name, 1)
	return p
}

// events returns the numbers in the outbox, sorted.
func (b *bed) events() (all []int) {
	if !b.OnMongoDB {
		return query(b, pgx.RowTo[int], `SELECT convert_from(payload, 'UTF8')::int FROM oncebox.outbox ORDER BY 1`)
	}
	for _, one := range find[struct{ Content struct{ Payload []byte } }](b, "oncebox_outbox", bson.M{}) {
		number, err := strconv.Atoi(string(one.Content.Payload))
		require.NoError(b.t, err)
		all = append(all, number)
	}
	slices.Sort(all)
	return all
}

// hasSentOnce checks all that a consumer and its rebuild have sent.
func (b *bed) hasSentOnce(r role) {
	b.t.Helper()
	require.Equal(b.t, span(1, b.sent), b.events())
	if r.plans {
		require.Equal(b.t, b.sent, b.count(`SELECT count(*) FROM oncebox.saga`))
		reminders := query(b, pgx.RowTo[int], `SELECT convert_from(payload, 'UTF8')::int FROM oncebox.outbox_delayed ORDER BY 1`)
		require.Equal(b.t, span(b.sent-b.accounts+1, b.sent), reminders, "each account has its last reminder")
	}
}

func TestRebuild_EqualsTheOriginalDespiteNewMessagesAndAKill(t *testing.T) {
	onEach(t, "Kafka NATS Postgres", func(t *testing.T, b *bed) {
		entries := 1000
		if b.accounts = 16; b.Broker == brokers.Kafka {
			entries = extent.Of(5000, 100_000)
		}
		b.exec(`CREATE TABLE public.balance (consumer text, account int, entries bigint DEFAULT 0, digest bigint DEFAULT 0, PRIMARY KEY (consumer, account))`)
		b.exec(`INSERT INTO public.balance SELECT * FROM unnest($1::text[]), generate_series(0, $2::int - 1)`, []string{billing, rebuilt}, b.accounts)
		done := func(name string) int {
			return b.count(`SELECT sum(entries)::int FROM public.balance WHERE consumer = $1`, name)
		}
		original := role{Name: billing, Folds: true}
		messages := b.send(entries)
		b.start(original)
		b.until("the original has caught up", func() bool { return done(billing) >= b.sent })

		// However fast the rebuild is, it is killed in a transaction, once it has half of an account.
		b.exec(`
CREATE TABLE public.obstacle AS SELECT;
CREATE FUNCTION public.stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  WHILE EXISTS (SELECT FROM public.obstacle) LOOP PERFORM pg_sleep(0.1); END LOOP;
  RETURN NEW;
END $$;
CREATE TRIGGER stall BEFORE UPDATE ON public.balance FOR EACH ROW
WHEN (NEW.consumer = '` + rebuilt + `' AND OLD.entries > ` + strconv.Itoa(entries/b.accounts/2) + `) EXECUTE FUNCTION public.stall()`)
		began := time.Now()
		p := b.spawn(rebuildOf(original))
		b.until("the rebuild is halfway", func() bool {
			messages += b.send(20)
			return b.count(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'`) > 0
		})
		p.kill()
		b.exec(`DELETE FROM public.obstacle`)
		killedAt, backlog := done(rebuilt), b.sent
		p = b.spawn(rebuildOf(original))
		b.until("the rebuild has its backlog", func() bool { messages += b.send(2); return done(rebuilt) >= backlog })
		b.until("both have caught up", func() bool { return min(done(billing), done(rebuilt)) >= b.sent })
		t.Logf("%d entries in %d messages, killed at %d, rebuilt in %v", b.sent, messages, killedAt, time.Since(began))
		p.says("rebuild has caught up")

		wanted := make([]balance, b.accounts)
		for _, number := range span(1, b.sent) {
			wanted[number%b.accounts] = wanted[number%b.accounts].with(number)
		}
		for _, name := range []string{billing, rebuilt} {
			require.Equal(t, wanted, query(b, pgx.RowToStructByPos[balance], `SELECT entries, digest FROM public.balance WHERE consumer = $1 ORDER BY account`, name), name)
		}
	})
}

func TestRebuild_SendsEachEventOnceSideBySide(t *testing.T) {
	onEach(t, "Kafka NATS DatabaseSQL", func(_ *testing.T, b *bed) { sideBySide(b, role{Name: billing, Publishes: true, plans: true}) })
}

func TestRebuild_SendsEachEventOnceInBatches(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]role{
		"HandleAll": {Name: billing, Publishes: true, plans: true, batches: true},
		"Batch":     {Name: billing, Publishes: true, edit: func(c *oncebox.Settings) { c.Batch = 10 }},
	} {
		t.Run(name, func(t *testing.T) { sideBySide(setup(t, onPostgres), r) })
	}
}

func TestRebuild_OnMongoDB(t *testing.T) {
	sideBySide(setup(t, onMongoDB), role{Name: billing, Publishes: true})
}

// sideBySide has the original ahead, then both at once, and then the rebuild ahead.
func sideBySide(b *bed, r role) {
	original := b.history(r, 20)
	b.launch(rebuildOf(r))
	b.until("the rebuild has begun", func() bool { b.send(1); return len(b.book(rebuilt)) > 0 })
	check := func() {
		b.t.Helper()
		b.handlesFrom(billing, 1)
		b.handlesFrom(rebuilt, 1)
		b.hasSentOnce(r)
	}
	check()
	b.send(40)
	check()
	original.stop()
	b.send(20)
	b.handlesFrom(rebuilt, 1)
	b.hasSentOnce(r)
	b.start(r)
	check()
}

func TestRebuild_InPlaceSendsOnlyWhatThePausedOriginalHasNot(t *testing.T) {
	b, r := setup(t, onNATS), role{Name: billing, Publishes: true, plans: true, batches: true}
	p := b.history(r, 20)
	b.pause(p)
	b.send(20)
	p.stop()
	b.start(rebuildOf(r))
	b.handlesFrom(rebuilt, 1)
	b.handles(billing, span(1, 20)...)
	b.hasSentOnce(r)
}

func TestRebuild_SendsNothingAgainWhoseClaimWasSwept(t *testing.T) {
	b, r := setup(t, onPostgres), role{Name: billing, Publishes: true}
	b.longAgo(func() { b.history(r, 20).stop() })
	require.Zero(t, b.sweep(billing))
	b.send(10)
	b.start(rebuildOf(r))
	b.handlesFrom(rebuilt, 1)
	b.hasSentOnce(r)
}

func TestRebuild_SendsWhatTheOriginalHasDeferredForLongerThanItsRetention(t *testing.T) {
	b, r := setup(t, onPostgres), role{Name: billing, Publishes: true}
	waiting := r
	waiting.before = func(context.Context, Entry) error { return dedup.RetryAfter(errors.New("not yet"), time.Hour) }
	waiting.edit = func(c *oncebox.Settings) { c.MaxAttempts = 2 }
	b.longAgo(func() {
		b.history(r, 5).stop()
		p := b.start(waiting)
		b.send(3)
		b.until("all are deferred", func() bool { return b.count(`SELECT count(*) FROM oncebox.inbox_deferred`) == 3 })
		p.stop()
	})
	require.Zero(t, b.sweep(billing))
	b.start(rebuildOf(r))
	b.handlesFrom(rebuilt, 1)
	b.hasSentOnce(r)
}

func TestRebuild_SendsTheBacklogOfAnOriginalThatWasStillInItsHistory(t *testing.T) {
	b, r := setup(t, onPostgres), role{Name: billing, Publishes: true}
	b.exec(`ALTER TABLE public.watermill_` + b.topic() + ` ALTER created_at SET DEFAULT now() - interval '1 day'`)
	b.history(r, 10).stop()
	b.send(10)
	b.start(rebuildOf(r))
	b.handlesFrom(rebuilt, 1)
	b.hasSentOnce(r)
}

func TestRebuild_ThatIsEndedTooSoonSendsNothingAgain(t *testing.T) {
	b, r := setup(t, onPostgres), role{Name: billing, Publishes: true}
	b.history(r, 10).stop()
	stalled := rebuildOf(r)
	stalled.before = func(context.Context, Entry) error { return dedup.NotNow(errors.New("its table is not ready")) }
	b.start(stalled).says("unread=").stop()
	b.exec(`UPDATE oncebox.consumer_contract
SET terms = convert_to((convert_from(terms, 'UTF8')::jsonb || jsonb_build_object('retired', now()))::text, 'UTF8') WHERE name = $1`, billing)

	b.exec(`ALTER TABLE public.watermill_` + b.topic() + ` ALTER created_at SET DEFAULT now() + interval '1 hour'`) // well after the end
	b.start(role{Name: rebuilt, Publishes: true})
	b.send(10)
	b.handlesFrom(rebuilt, 1)
	b.hasSentOnce(r)
	require.Equal(t, 10+20, b.count(`SELECT count(*) FROM oncebox.inbox`), "new messages take no claim for their events")
	b.refuses("was replaced by its rebuild", r)
}

// failing returns a role for which entry 2 fails, and entry 3 can't be read.
func failing(r role) role {
	r.before = func(_ context.Context, e Entry) error {
		if e.Number == 2 {
			return dedup.Permanent(errors.New("no such account"))
		}
		return nil
	}
	r.unreadable = `"Number":3`
	return r
}

// leaveLetters has a consumer handle four entries, of which two become dead letters, and stop.
func (b *bed) leaveLetters(r role) (letters []store.StoredLetter) {
	p := b.start(failing(r))
	b.send(4)
	b.until("it has two letters", func() bool {
		letters, _ = b.store.Letters(b.t.Context(), billing, 10)
		return len(letters) == 2 && len(b.book(billing)) == 2
	})
	p.stop()
	return letters
}

func TestRebuild_SendsForTheLettersOfTheOriginalUnlessTheyWereDropped(t *testing.T) {
	t.Parallel()
	for name, in := range map[string]setting{"Postgres": onPostgres, "NATS": onNATS, "MongoDB": onMongoDB, "one connection": {Broker: brokers.SQL, OnSQL: true, Connections: 1}} {
		for _, drops := range []bool{false, true} {
			t.Run(name+"/dropped="+strconv.FormatBool(drops), func(t *testing.T) {
				b, r, want := setup(t, in), role{Name: billing, Publishes: true}, span(1, 4)
				for _, one := range b.leaveLetters(r) {
					if drops {
						want = []int{1, 4}
						require.NoError(t, roles.Of(b.store).Repairs.DropLetter(t.Context(), store.LetterOrder{Letter: one.ID, Who: "ann", Why: "paid by hand"}))
					}
				}
				b.start(rebuildOf(r))
				b.handlesFrom(rebuilt, 1)
				require.Equal(t, want, b.events())
			})
		}
	}
}

func TestRebuild_SendsNothingForADeferredMessageThatWasErased(t *testing.T) {
	b, r := setup(t, onPostgres), role{Name: billing, Publishes: true}
	waiting := r
	waiting.before = func(context.Context, Entry) error { return dedup.RetryAfter(errors.New("not yet"), time.Hour) }
	waiting.edit = func(c *oncebox.Settings) { c.MaxAttempts = 2 }
	p := b.start(waiting)
	b.publish(b.topic(), Entry{1, 1, 1}, Entry{2, 4711, 1})
	b.until("both are deferred", func() bool { return b.count(`SELECT count(*) FROM oncebox.inbox_deferred`) == 2 })
	p.stop()

	erase := erasure.Action{Erase: repair.Erase{Order: repair.Order{Who: "ann", Why: "a request"}, Drop: true, Wait: -1}}
	var err error
	erase.Person, err = erasure.NewPerson([]string{`"Account":4711`})
	require.NoError(t, err)
	_, err = erase.Do(t.Context(), roles.Of(b.store))
	require.NoError(t, err)
	require.Equal(t, 1, b.count(`SELECT count(*) FROM oncebox.inbox_deferred`))

	b.start(rebuildOf(r))
	b.handles(rebuilt, 1, 2)
	require.Equal(t, []int{1}, b.events())
}

func TestRebuild_ARetirementListsWhatNeitherHasSent(t *testing.T) {
	t.Parallel()
	for name, isOld := range map[string]bool{"a young letter is sent for": false, "an old one is listed": true} {
		t.Run(name, func(t *testing.T) {
			b, r := setup(t, onPostgres), role{Name: billing, Publishes: true}
			var letters []store.StoredLetter
			want, listed := span(1, 4), []string(nil)
			if isOld {
				b.longAgo(func() { letters = b.leaveLetters(r) })
				b.sweep(billing)
				unread := letters[slices.IndexFunc(letters, func(one store.StoredLetter) bool { return one.ClaimID.IsZero() })]
				want, listed = []int{1, 2, 4}, []string{"neither it nor its rebuild has published anything for letter " + dedup.ClaimID(unread.ID).String()}
			} else {
				b.leaveLetters(r)
			}
			b.start(rebuildOf(r)).says("rebuild has caught up")
			b.handlesFrom(rebuilt, 1)
			require.Equal(t, want, b.events())

			plan, refusal := repair.RetireConsumer{Name: billing}.Plan(t.Context(), roles.Of(b.store))
			require.ErrorContains(t, refusal, "add --drop")
			var remarks []string
			for _, one := range plan.Remarks {
				remarks = append(remarks, one.Text(repair.Line))
			}
			require.Equal(t, listed, remarks)
		})
	}
}

func TestRebuild_GivesEventsTheIDsOfTheOriginal(t *testing.T) {
	onEach(t, "Postgres DatabaseSQL", func(t *testing.T, b *bed) {
		r := role{Name: billing, Publishes: true, batches: true}
		ids := func() []string {
			return query(b, pgx.RowTo[string], `SELECT message_id FROM oncebox.outbox ORDER BY convert_from(payload, 'UTF8')::int`)
		}
		b.history(r, 4).stop()
		first := ids()
		b.exec(`DELETE FROM oncebox.inbox; DELETE FROM oncebox.outbox; DELETE FROM public.watermill_offsets_` + b.topic()) // as a restore does
		b.start(rebuildOf(r))
		b.handlesFrom(rebuilt, 1)
		require.Len(t, first, 4)
		require.Equal(t, first, ids())
	})
}

func TestRebuild_RepublishesIfAsked(t *testing.T) {
	b, r := setup(t, onNATS), role{Name: billing, Publishes: true}
	b.history(r, 10)
	r.republish = true
	b.start(rebuildOf(r))
	b.send(10)
	b.handlesFrom(billing, 1)
	b.handlesFrom(rebuilt, 1)
	require.ElementsMatch(t, slices.Repeat(span(1, 20), 2), b.events())
}

func TestRebuild_HasVersionsOfItsOwn(t *testing.T) {
	b, r := setup(t, onNATS), role{Name: billing, versioned: true, Publishes: true}
	p := b.start(r)
	b.publish(b.topic(), Entry{1, 7, 1}, Entry{2, 7, 3}, Entry{3, 7, 2}, Entry{4, 7, 4})
	b.handles(billing, 1, 2, 4)
	p.stop()
	b.start(r, rebuildOf(r))
	b.handles(rebuilt, 1, 2, 4)
	require.Equal(t, []int{1, 2, 4}, b.events())
}

func TestRebuild_NeedsStartAtIfTheTopicHasLostItsBeginning(t *testing.T) {
	onEach(t, "Kafka NATS Postgres", func(_ *testing.T, b *bed) {
		b.history(role{Name: billing}, 10).stop()
		b.emptyTopic()
		r := role{Name: rebuilt, Rebuilds: billing, republish: true} // which waits for no other process
		b.refuses("has lost its beginning", r)
		b.send(10)
		b.refuses("has lost its beginning", r)
		r.startAt = time.Unix(0, 0)
		b.start(r).says("gets only what is left")
		b.handlesFrom(rebuilt, 11)
	})
}

func (b *bed) emptyTopic() {
	switch ctx := b.t.Context(); b.Broker {
	case brokers.Kafka:
		admin := b.kafka()
		ends, err := admin.ListEndOffsets(ctx, b.topic())
		require.NoError(b.t, err)
		deleted, err := admin.DeleteRecords(ctx, ends.Offsets())
		require.NoError(b.t, err)
		require.NoError(b.t, deleted.Error())
	case brokers.NATS:
		require.NoError(b.t, b.stream().Purge(ctx))
	default:
		b.exec(`DELETE FROM public.watermill_` + b.topic())
	}
}

func TestRebuild_RefusesWhatWouldRepeatOrSkip(t *testing.T) {
	b := setup(t, onPostgres)
	b.start(role{Name: billing}, role{Name: "paying", leased: true}, role{Name: "used"}, role{Name: witness}).stop()
	for why, r := range map[string]role{
		"a leased consumer would make its calls again": {Name: rebuilt, Rebuilds: billing, leased: true},
		"is leased, and its calls would be made again": {Name: rebuilt, Rebuilds: "paying"},
		"a rebuild needs a new name":                   {Name: billing, Rebuilds: billing},
		"give the rebuild a new name":                  {Name: "used", Rebuilds: billing},
		"Configure a new Group":                        {Name: rebuilt, Rebuilds: billing, edit: func(c *oncebox.Settings) { c.Group = b.groupOf("used") }},
		"its keys or the names of its types":           {Name: rebuilt, Rebuilds: billing, versioned: true},
		"can't tell whose events were published":       {Name: rebuilt, Rebuilds: billing, edit: func(c *oncebox.Settings) { c.Key = consumer.Metadata("id") }},
		"has never run on this database":               {Name: rebuilt, Rebuilds: "unknown"},
		"reads another topic":                          {Name: rebuilt, Rebuilds: witness},
		"Republish: needs Rebuilds":                    {Name: rebuilt, republish: true},
	} {
		b.refuses(why, r)
	}
}
