package repair

import (
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// NeedAdvice is the advice for something that is stuck.
type NeedAdvice struct {
	// Look changes nothing. It is the next command in `oncebox stuck`, `oncebox top`, the console and the log.
	Look Action
	// Remedies end the need. If there are none, they follow from what Look lists, or lie outside of oncebox.
	Remedies []Advice
	// Then tells a person what follows from the need, or what to do.
	Then string
}

// ForNeed returns the advice for a need of one of [triage.Rules].
func ForNeed(need triage.Need) NeedAdvice {
	name := need.Whose
	records := func(which store.RecordChoice) Action {
		return ListRecords{store.RecordQuery{Consumer: name, Which: which}}
	}
	resume, doctor, story := ResumeConsumer{Consumer: name}, Inspect{View: ViewDoctor}, Inspect{ViewStory, need.Claim.String()}
	if need.Claim.IsZero() {
		story = doctor
	}
	var failing Action = ListConsumers{}
	if need.Defers {
		failing = Inspect{ViewDeferred, name}
	}
	failedRuns, rerun := records(store.ChooseFailed), []Advice{{IfCauseFixed, RunJob{Job: name, At: need.RunFor}}}
	runsAgain := Line(rerun[0].Action) // without its time, it would run for now, and leave the failed run undone
	if need.Interrupted {
		failedRuns, rerun, runsAgain = records(store.ChooseUnresolved), nil, Name(RunJob{})+" with its time as --at"
	}
	return map[triage.Kind]NeedAdvice{
		triage.UnknownOutcomes: {records(store.ChooseUnresolved), nil,
			"A call may have taken effect, such as a charge. Providers remember a call only for a while. What their exports prove is finished by oncebox reconcile --finish."},
		triage.PaidUnbooked: {records(store.ChooseUnresolved), nil,
			"The provider's export shows these payments. Make their handler's writes by hand, and then complete each record."},
		triage.LateEffects: {ListLetters{triage.Selection{Consumer: name, Prospect: store.Undone}}, nil,
			"A payment or a reservation may stand, or be missing, against what its saga has done. Put that right by hand."},
		triage.AwaitedLetters: {ListCauses{name}, nil,
			"These are commands. Redrive or book them in time, or their sagas turn back and undo what they have done."},
		triage.LostMessages: {DryRun{AcknowledgeLoss{Consumer: name}}, []Advice{{IfMadeUp, AcknowledgeLoss{Consumer: name}}},
			"Have the producer send again only what your books lack: claims of that age may be swept. Then acknowledge the loss."},
		triage.BacklogDrops: {ListConsumers{}, []Advice{{IfRemoved, RetireConsumer{Name: name}}},
			"What the broker drops is never handled. Start more processes, or raise the broker's retention. If the consumer was removed, retire it."},
		triage.GoneBack: {DryRun{BeginRestore{}}, []Advice{{IfDataLost, BeginRestore{}}, {IfNothingLost, EndRestore{}}},
			"Stop the services, and begin a restore. If nothing was lost, end it instead."},
		triage.FailoverLoss: {DryRun{EndRestore{}}, nil,
			"Reconcile the held payments, and have clients and senders repeat their last requests. Then end the restore."},
		triage.FailedOver: {doctor, nil,
			"If no service runs, start one. Otherwise stop the services, and follow the procedure for a restore."},
		triage.OpenRestore: {DryRun{EndRestore{}}, []Advice{{IfReplayed, EndRestore{}}},
			"Replay the messages, and have the senders send again. Then end the restore."},
		triage.PauseIgnored: {Inspect{View: ViewDeployments}, nil,
			"That process may be of a release without pauses. Stop it, or upgrade it."},
		triage.PauseWindow: {records(store.ChooseProcessing), []Advice{{IfCauseFixed, resume}},
			"Resume in time. After the window the call is not repeated, and you must find out its outcome."},
		triage.PauseDrops: {DryRun{resume}, []Advice{{IfCauseFixed, resume}},
			"What the broker drops is never handled. Resume, or raise the broker's retention."},
		triage.Paused: {DryRun{resume}, []Advice{{IfCauseFixed, resume}},
			"Its messages and retries wait until you resume it. The trail says who has paused it, and why."},
		triage.ParkedSagas: {ListSagas{name, store.SagasParked}, nil,
			"A parked saga stays half done until you decide."},
		triage.OverdueSagas: {ListConsumers{}, nil,
			"What they wait for may have come in time. They go on, or turn back, once this consumer has handled that."},
		triage.UntakenSagas: {ListSagas{name, store.SagasLive}, nil,
			"No runner takes them. Start one that has their version."},
		triage.DeadMessages: {ListParked{Dead: true}, nil,
			"The relay's retries are exhausted. Unless skipped, a message blocks the later ones of its key."},
		triage.DeadLetters: {ListLetters{triage.Selection{Consumer: name}}, nil,
			"They are kept until you redrive or drop them."},
		triage.HeldKeys: {ListLetters{triage.Selection{Consumer: name, Holding: true}}, nil,
			"Later messages of these keys wait until their dead letter is redriven or dropped."},
		triage.StaleEntities: {Inspect{ViewStale, name}, nil,
			"Their messages are acked without running. If the applied version is too high, reset it."},
		triage.Unretried: {doctor, nil,
			"The database has their only copy. Start a process in which their consumer defers their topic."},
		triage.RetriesBehind: {story, nil,
			"More are due than the processes can run. Raise DeferConfig.Concurrency, or start more processes."},
		triage.LongDeferred: {story, nil,
			"Later messages of their keys wait too. oncebox deferred list says why they wait."},
		triage.Braking: {failing, nil,
			"The consumer's log has the error. Restore what the handler needs: the first success ends the brake."},
		triage.NoProcess: {ListConsumers{}, []Advice{{IfRemoved, RetireConsumer{Name: name}}},
			"Its messages wait. Start its service. If the consumer was removed, retire it."},
		triage.CutOff: {ListConsumers{}, nil,
			"Other processes do its work, if they can. Look at its log and its network, or replace it."},
		triage.RisingTimeouts: {ListConsumers{}, nil,
			"These sagas turn back. Look for a receiver of their commands that is down or behind, also in other databases."},
		triage.Lagging: {doctor, nil,
			"Look for a slow handler, or add workers."},
		triage.JobAbandoned: {Inspect{View: ViewTop}, []Advice{{IfRemoved, RetireJob{Job: name}}},
			"Start the process that schedules it. If it was removed on purpose, say so with " + Name(RetireJob{}) + "."},
		triage.JobHanging: {records(store.ChooseProcessing), nil,
			"Later runs may wait for it. Find what it waits for, or restart its process."},
		triage.JobRetrying: {records(store.ChooseProcessing), nil,
			"Its record has the error. It is retried until what it needs is back."},
		triage.JobFailed: {failedRuns, rerun,
			"Its record has the error. Once the cause is fixed, " + runsAgain + " runs it again."},
		triage.NoRelay: {Inspect{View: ViewOutbox}, nil,
			"Nothing is published, and nothing is lost. Start the service that runs the relay, or schedule the call of its function."},
		triage.SlowOutbox: {Inspect{View: ViewOutbox}, nil,
			"Look at the broker, and at the relay's log."},
		triage.BlockedMessages: {ListParked{}, nil,
			"The broker has not accepted them, and later messages of their keys wait too. The relay keeps trying."},
		triage.WrongClock: {doctor, nil,
			"If the store's clock is the wrong one, claims go that much too early, and duplicates may run."},
		triage.Unswept: {ShowSweeps{}, []Advice{{Action: Sweep{}}},
			"Tables grow meanwhile. Start the service that runs the sweeper, or sweep once with " + Name(Sweep{}) + "."},
		triage.UnreadStream: {DryRun{RetireConsumer{Name: name}}, []Advice{{IfRemoved, RetireConsumer{Name: name}}},
			"The stream grows meanwhile. Start the group's consumer. If that was removed, or has another Group now, retire the group."},
		triage.LongTransaction: {doctor, nil,
			"Find its session in pg_stat_activity, and end it."},
	}[need.Kind]
}

// ForWait returns what shows more about a wait of the clean-up.
func ForWait(wait triage.Wait) Action {
	if wait.Rule == "" {
		return ListConsumers{}
	}
	return ForNeed(triage.Need{Kind: wait.Rule, Whose: wait.Whose}).Look
}
