// Package console is for programs that serve the web console to their operators. It shows how the services run, finds a
// message by its key, and forecasts what a redrive will do before they run it.
//
// [New] returns an [net/http.Handler] with the pages Now, Consumers, Letters, Deferred, Unknown, Sagas, Jobs, Outbox and Trail. It has no login:
// mount it behind yours, at any path that ends in a slash. `oncebox console` serves the same on loopback.
//
//   - It is read-only unless [Config].May allows an [Action].
//   - Each change requires a reason, which is committed with it, along with the operator's name.
//   - A button acts only if its target has not changed since it was shown. A group is checked when the button is
//     pressed, and each member again in the transaction that changes it.
//   - Payloads, metadata, saga data, provider keys and full error texts are hidden. Showing them requires [Reveal],
//     and is recorded in the audit trail.
//   - Pages load nothing from other hosts, and work without JavaScript. With it they refresh themselves, except while an operator
//     works on one.
//
// console.go has the routes, roles.go what a store may lack, access.go access control, page.go rendering, flows.go graphs, offer.go
// buttons, and run.go the changes that they start. Most other files implement one page and its actions.
package console
