package main

// guard is a protection of the product. Its cuts take it out.
type guard struct {
	name, without string
	cuts          []cut
}

// cut is a statement that is put into a file, before the one place at which that has a text.
type cut struct{ file, before, statement string }

const (
	engine   = "internal/engine/"
	forecast = "store/forecast.go"
	receiver = "internal/sagas/receiver/receiver.go"
	entry    = "dedup/provider/entry.go"
)

var guards = []guard{
	// Messages and deployments.
	{"outage", "a request or a leased message is acked while its store is away", []cut{
		{engine + "leased.go", "event := e.event(EventUnavailable)", "return Outcome{reason: ackDuplicate}"},
	}},
	{"turn", "a message passes the deferred ones of its key", []cut{
		{engine + "deferral.go", "switch {\n\tcase turn.Stale:", "turn.Behind = false"},
	}},
	{"version", "an older version runs", []cut{
		{engine + "deferral.go", "switch {\n\tcase turn.Stale:", "turn.Stale = false"},
	}},
	{"no-handler", "a type without a handler is acked", []cut{
		{engine + "unhandled.go", "c.report(ctx, d)\n\td.lane = lane", "return Outcome{reason: ackUnwanted}"},
	}},
	{"contract", "a change of keys is not refused", []cut{
		{"internal/contract/compare.go", "known := c.Find(now.Terms) >= 0", "return v"},
	}},
	{"part-name", "an endpoint or a performer is renamed, and forgets its keys", []cut{
		{"names.go", "if len(r.others) == 0 && len(r.performers()) == 0", "return nil"},
	}},
	{"swept-claim", "a message runs although its claim may have been swept", []cut{
		{engine + "expiry.go", "d.verdict = dedup.Expired", "continue"},
	}},
	{"endpoint", "a request runs again in place of its record", []cut{
		{engine + "endpoint.go", "return x.verdict == dedup.Retry ||", "return true, nil"},
	}},
	{"retrier", "the retrier of deferred messages hangs after its first delivery", []cut{
		{engine + "retrier/retrier.go", "r.busy.Add(-1)", "<-ctx.Done()"},
	}},
	{"fingerprint", "a message with a reused key is acked as a duplicate", []cut{
		{engine + "verdict.go", "theirs, typed := splitFingerprint(held.Fingerprint)", "return dedup.Decide(held, dedup.Fingerprint{}, now)"},
	}},
	{"attempts", "a message becomes a dead letter at its first failure", []cut{
		{engine + "failure.go", "c.sharing.failed.Store(0)\n\tletter := c.letterOfRun(d)", "event.Class = dedup.ClassPermanent"},
	}},
	{"catch-up", "a job that is to catch up on all its runs has only the latest", []cut{
		{"jobs/config.go", "c.CatchUp = cmp.Or(c.CatchUp, Latest)", "c.CatchUp = Latest"},
	}},

	// The outbox.
	{"relay", "what the broker has refused counts as published", []cut{
		{"outbox/trace.go", "if w.session.config.Tracer == nil || len(results)", "clear(results)"},
	}},
	{"parked-key", "an event passes a parked one of its key", []cut{
		{"outbox/parked.go", "if len(w.parked.keys) == 0 && !w.session.topics.some.Load()", "clear(w.parked.keys)"},
	}},
	{"parked-retry", "a parked event counts as published although its retry has failed", []cut{
		{"outbox/parked.go", "o := store.Outcome{Number: one.Number, Attempts:",
			"outcomes = append(outcomes, store.Outcome{Number: one.Number, Published: true}); continue"},
	}},
	{"takeover", "a relay publishes again what its predecessor had not saved", []cut{
		{"outbox/worker.go", "err = begin(ctx, Takeover{", "w.took.SavedAgo, w.at = 0, time.Now()"},
	}},
	{"delay", "a delayed event is published at once", []cut{
		{"publish.go", "encoded.Headers = restore.Date(", "encoded.Delay = 0"},
	}},

	// Dead letters.
	{"reused-key", "the letter of a reused key is forecast to run once the claim is swept", []cut{
		{forecast, "return !s.Forgotten.IsZero()", "return false"},
	}},
	{"done-letter", "the letter of an intent that is done is forecast to run", []cut{
		{forecast, "switch {\n\tcase s.Claim != nil && !s.Claim.Failed,", "return prospect, until"},
	}},
	{"unknown-letter", "a letter whose outcome is unknown is forecast to run", []cut{
		{forecast, "forgets, effect := remembered(", "return Runs, until"},
	}},

	// Pauses, start points and rebuilds.
	{"pause", "a pause is not obeyed", []cut{
		{engine + "feedback/gate.go", "if closed == g.IsClosed() {", "return false"},
	}},
	{"start-point", "a start point is not used", []cut{
		{"internal/contract/deployment/outset.go", "if one.outset = all.outsets[one.Name]; one.outset != nil", "continue"},
	}},
	{"rebuild", "a rebuild publishes for every message", []cut{
		{engine + "lineage.go", "if b.lineage == nil {", "return run"},
	}},
	{"rebuild-swept", "a rebuild publishes for a message whose claim was swept", []cut{
		{engine + "lineage.go", "if old && !unfinished", "old = false"},
	}},
	{"rebuild-dropped", "a rebuild publishes for a letter that was dropped", []cut{
		{engine + "lineage.go", "if slices.ContainsFunc(left, c.service.WasDropped)", "left = nil"},
	}},
	{"loss", "nobody is told of messages that the broker has deleted unread", []cut{
		{"internal/servicestate/standing.go", "if gap.Count > 0 || gap.Remade {", "gap = horizon.Gap{}"},
	}},
	{"rebuild-first", "a consumer publishes for a message that its rebuild has had first", []cut{
		{engine + "lineage.go", `name := digest("oncebox lineage 1"`, "return false, nil"},
	}},

	// Calls to the bank.
	{"provider-key", "each try has a provider key of its own", []cut{
		{entry, `if e.Key == "" {`, `e.Key = call.Key + now.Format("-150405.000000")`},
	}},
	{"window", "a call is repeated after the provider has forgotten it", []cut{
		{entry, "fate := e.Fate()\n\tswitch {", "e.FirstAt = now"},
		{engine + "recovery.go", "if o.lease.Age+l.config.HandlerTimeout <=", "o.lease.Age = 0"},
	}},
	{"finding", "the handler runs again although the reconciler has found its effect", []cut{
		{engine + "recovery.go", "e.answer, e.finding = found.answer, found", "return l.run(ctx, e, o, true)"},
		{entry, "fate := e.Fate()\n\tswitch {", "e.FirstAt = now"},
	}},
	{"forgetful", "a call with a lost answer is repeated at a provider that may have forgotten it", []cut{
		{"dedup/provider/profile.go", "if p.RemembersErrors == Yes {", "unknown = success"},
	}},
	{"half-paid", "the letter of a payment whose first call has succeeded is forecast to run, with new keys", []cut{
		{forecast, "switch released := record.Status == dedup.Processing", "effect = effect && record.Status != dedup.Failed"},
	}},

	// Sagas.
	{"half-done", "a saga turns back from a step whose first call has moved money", []cut{
		{"saga/perform.go", "harmless := e.plan[e.plan.index(e.found.Step)].Harmless", "is = false"},
	}},
	{"needless-undo", "a compensation runs although its command has not", []cut{
		{receiver, "var result []byte\n\tvar book", `needed, of = true, []byte("{}")`},
	}},
	{"late-command", "a command runs after its compensation", []cut{
		{receiver, "if found, err = engine.UndoerOf(c.Engine).Undo(",
			"if has, _ := c.endings().Has(ctx, c.to.Action()); !has { return ending.Ending{State: ending.WithoutEffect}, found, nil }"},
	}},
	{"early-event", "an event that comes before its step is acked", []cut{
		{"sagas.go", "return engine.Waits(early, early.After)", "return nil"},
	}},
	{"in-time", "a timeout fires while its answer or event is unread", []cut{
		{"timeouts.go", "known, hasAnswers := true,", "return false, true"},
	}},
	{"one-step", "each consumer of an event gives it to a step", []cut{
		{"saga/await.go", "return d.steps[steps[0]].do.event.Source == from", "return true"},
	}},
	{"contradiction", "a command that was refused, and has taken effect after all, is not undone", []cut{
		{"saga/late.go", "e := &effort{Runner: r, definition: undo.of", "return nil"},
	}},

	// Restores.
	{"lost-record", "a payment whose record may be lost is made again", []cut{
		{engine + "restore.go", "cutoffs, err := l.readCutoffs(", "return false, nil"},
	}},
	{"lost-run", "a saga goes on as if it had had no lost run", []cut{
		{"saga/lostrun.go", "if err != nil || !restore.Origin(ctx).Before(until) {", "return lostRun{}, err"},
	}},
	{"event-id", "an event gets another ID in a replay", []cut{
		{"store/transactional.go", "if one.ID == \"\" {\n\t\t\tone.ID = dedup.NewMessageID",
			`if one.ID == "" { one.ID = fmt.Sprint(time.Now().UnixNano(), m.Claim, m.derived); m.derived++ }`},
	}},
}
