package chapters

import (
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// serviceMetrics are those that only oncebox has.
func serviceMetrics(plan design.Plan, actions []design.Action) []metric {
	pending, many := thresholds["OnceboxReconciliationsPending warn"], thresholds["OnceboxReconciliationsPending page"]
	forgot, lost := thresholds["OnceboxProviderWindowOver warn"], thresholds["OnceboxLeasesLost warn"]
	parked, waits := thresholds["OnceboxSagasParked warn"], thresholds["OnceboxSagasParked page"]
	dead, deadMany := thresholds["OnceboxDeadLettersGrowing warn"], thresholds["OnceboxDeadLettersGrowing page"]
	late, later := thresholds["OnceboxOutboxBehind warn"], thresholds["OnceboxOutboxBehind page"]
	wake := document.Textf("more than %g", many.Above[0])
	if costly := some(actions, func(a design.Action) bool { return costsMoney(a) && owned(a) }); len(costly) > 0 {
		wake = document.Textf("%s; any where money is at stake: %s", wake, called(costly))
	}
	watching := some(actions, func(a design.Action) bool { return a.Observes.Is })
	return []metric{{
		name: "oncebox_reconciliations_pending", kind: "gauge", is: happens(plan, unknownEnd), then: unknownEnd,
		tell:  document.Textf("any, for %s", span(pending.Lasts)),
		wake:  wake,
		means: document.Textf("the outcome of an intent is unknown"),
	}, {
		name: "oncebox_provider_window_blocks_total", kind: "counter", is: happens(plan, divergence), then: divergence,
		tell:  document.Textf("any in %s", span(forgot.Within)),
		means: document.Textf("a call was not repeated, since the provider may have forgotten the first"),
	}, {
		name: "oncebox_leases_lost_total", kind: "counter", is: happens(plan, splitBrain), then: splitBrain,
		tell:  document.Textf("more than %g in %s", lost.Above[0], span(lost.Within)),
		means: document.Textf("processes freeze, and others take over"),
	}, {
		name: "oncebox_sagas_parked", kind: "gauge", is: happens(plan, parkedSagas), then: parkedSagas,
		tell:  document.Textf("any, for %s", span(parked.Lasts)),
		wake:  document.Textf("one parked for %s", waits.seconds()),
		means: document.Textf("a saga is half done, and can neither continue nor be compensated"),
	}, {
		name: "oncebox_dead_letters_total", kind: "counter", is: happens(plan, deadLetters), then: deadLetters,
		tell:  document.Textf("any, for %s", span(dead.Lasts)),
		wake:  document.Textf("more than %g in %s", deadMany.Above[0], span(deadMany.Within)),
		means: document.Textf("messages were dead-lettered, and are kept"),
	}, {
		name: "oncebox_outbox_oldest_age_seconds", kind: "gauge", is: happens(plan, relayBehind), then: relayBehind,
		tell:  document.Textf("above %s, for %s", late.seconds(), span(late.Lasts)),
		wake:  document.Textf("above %s", later.seconds()),
		means: document.Textf("committed messages are not published yet"),
	}, {
		name: "oncebox_observed_total", kind: "counter", is: len(watching) > 0,
		from:  sources(watching, func(a design.Action) []document.Source { return a.Observes.From }),
		tell:  document.Textf("a duplicate in %s", called(watching)),
		means: document.Textf("its effect was repeated, since duplicates are not blocked there yet; see %s", link(plan, buildOrderSection, "build order")),
	}, {
		name: "oncebox_store_up", kind: "gauge", is: true,
		wake:  document.Textf("0 for %s", span(thresholds["OnceboxStoreDown page"].Lasts)),
		means: document.Textf("no process reaches the database%s", meanwhileAway(actions)),
	}}
}

// meanwhileAway describes what happens to messages and requests while the database is unavailable.
func meanwhileAway(actions []design.Action) document.Text {
	var told document.Text
	if len(some(actions, of(design.Message))) > 0 {
		told = append(told, plain("; messages wait at their broker")...)
	}
	if len(some(actions, of(design.Request, design.Webhook))) > 0 {
		told = append(told, plain("; requests get 503, and are retried")...)
	}
	return told
}
