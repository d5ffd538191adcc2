// Package saga is for programs whose work spans several services. It runs a sequence of steps, each taking effect at most
// once, and compensates them if a later step fails permanently: reserve the stock, charge the card and confirm the order, or
// else refund and release.
//
//	checkout, err := saga.New(st, saga.Definition[Order]{
//		Name: "checkout",
//		Steps: []saga.Step[Order]{
//			{Name: "reserve", Do: saga.Local(reserve), Compensate: saga.Local(release)},
//			{Name: "charge", Do: saga.Leased(payments, charge), Compensate: saga.Leased(payments, refund)},
//			{Name: "confirm", Do: saga.Command(askForShipping, nil)},
//		},
//	})
//
// Each step before the pivot needs a compensation or a reason why it has none. The last step is exempt.
//
//	RUNNING ── each step succeeds ──────────────► COMPLETED
//	   │  └─ fails permanently after a pivot ──► STUCK ───────┐
//	   │                                                      │
//	   │ fails permanently         ┌──► UNKNOWN ──────────────┤ resumes after an operator's decision,
//	   ▼                           │                          │ or when the outcome becomes known
//	COMPENSATING ── last one first ┼──► COMPENSATION_FAILED ──┘
//	   │                           │
//	   └───────── all undone ──────┴──► ROLLED_BACK
//
// # Guarantees
//
//   - A key starts one instance, however many times and in whichever process Start is called.
//   - A local step's writes and messages commit in one transaction with the saga's data, log and timer. An
//     interrupted step is rolled back and runs again; a completed step never does.
//   - A leased step has a separate key for each permitted execution. It takes effect at most once, within the
//     limits of its consumer's recovery path.
//   - Only completed steps are compensated, in reverse order. If an action may be in progress, its outcome is
//     determined first; if it has not started by then, it never will.
//   - An instance always ends, waits on a timer, or is parked where an operator can see it.
//
// # Limits
//
// Instances are not isolated: a step's effect is visible before the saga ends, and other work may depend on it before
// it is compensated. Steps do not run in parallel. After its retention, an instance may be deleted, and its key then
// starts a new one.
//
// # Where to start
//
// [New] validates a [Definition], [Saga.Start] starts an instance, a [Runner] executes instances, and an [Operator]
// resolves parked ones. [Saga.Diagram] draws the state diagram, and [Draw] does so from stored rules. The state
// machine is one pure function, in advance.go.
package saga
