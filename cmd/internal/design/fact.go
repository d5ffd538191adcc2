package design

import (
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// Fact is a value with its sources. The zero Fact is unknown. A Fact with Why but without Is gives a reason for a value
// that another source supplies.
type Fact[T any] struct {
	Is T `json:",omitzero"`
	// Why is the reason for the value, from the answers or for a default: a sentence without its full stop. Optional.
	Why  string            `json:",omitzero"`
	From []document.Source `json:",omitzero"`
}

// Known reports whether the fact has a source.
func (f Fact[T]) Known() bool { return len(f.From) > 0 }

// Or returns the value if it is known, and assumed otherwise.
func (f Fact[T]) Or(assumed T) T {
	if f.Known() {
		return f.Is
	}
	return assumed
}

// Facts holds the facts of one source, or of all sources after [Merge].
type Facts struct {
	// System is the system's name.
	System Fact[string] `json:",omitzero"`
	// Language, Framework and Database are what it is built of: "Go", "Watermill", "PostgreSQL".
	// Another stack than these gets the reference schema, pseudocode, and what to adapt.
	Language, Framework, Database Fact[string] `json:",omitzero"`
	// Store is the store that is described; unknown for PostgreSQL. OtherStore names one that the programs use beside it.
	Store      Fact[Store]  `json:",omitzero"`
	OtherStore Fact[string] `json:",omitzero"`
	// Broker is the broker of actions that do not name their own.
	Broker Fact[string] `json:",omitzero"`
	// Runs says where its processes are.
	Runs Fact[Runs] `json:",omitzero"`
	// SecondTry is what a duplicate gets while the first attempt is running.
	SecondTry Fact[Contended] `json:",omitzero"`
	// Actions are the operations that can be repeated. Their names are unique.
	Actions []Action `json:",omitzero"`
	// Once are columns of the system's own tables that are unique, or are meant to be; see [Unique].
	Once []Fact[Unique] `json:",omitzero"`
	// Sweeps is how clean-up runs: "sweeper" in a process, "command" for oncebox sweep, or "expiry" in the store's server.
	// It is unknown if none was found.
	Sweeps Fact[string] `json:",omitzero"`
	// Relays lists the sinks that the outbox is published to: "kafka", "jetstream", "amqp", "sqs", "watermill", or a service's broker.
	Relays []Fact[string] `json:",omitzero"`
	// Metrics reports whether a service records metrics.
	Metrics Fact[bool] `json:",omitzero"`
	// Imports are the paths of the packages that the program uses from other modules. They select the mistakes that the
	// document lists.
	Imports []Fact[string] `json:",omitzero"`
	// Schema is the version of oncebox's tables in the database; unknown when there are none.
	Schema Fact[int] `json:",omitzero"`
	// Noted holds the findings of readers, such as doctor/source.
	Noted []Finding `json:",omitzero"`
}

// Runs says where the processes of a system are.
type Runs string

// Where processes are.
const (
	OneServer      Runs = "one server"
	SeveralServers Runs = "several servers"
	SeveralRegions Runs = "several regions"
)

// Contended is how a duplicate is handled while the first attempt is running.
type Contended string

// What a second try gets.
const (
	Refused Contended = "refuse" // immediately; the sender retries
	Waits   Contended = "wait"
)

// Unique is a set of columns that must be unique in a table.
type Unique struct {
	Table   string
	Columns []string
	// Held reports whether the database has the index or, if it was not read, whether the program's SQL creates it.
	// Answers only state what is intended.
	Held bool
}

// Action is an operation that can be triggered twice.
type Action struct {
	// Name is the consumer's name. An unprotected action is named after its handler, route or job.
	Name string `json:",omitzero"`
	// Registered is the name in the database, if Name has its program as a prefix to make it unique. Otherwise it is
	// empty.
	Registered string `json:",omitzero"`
	// Program is the folder of the action's program, which distinguishes programs that were read together. It is empty
	// if several may share the action.
	Program string `json:",omitzero"`
	Kind    Kind   `json:",omitzero"`
	// NameAssumed means that only the running program knows its name, so that Name is that of a function.
	NameAssumed bool `json:",omitzero"`
	// Doubted are the settings that the program makes under a condition, or for a service or consumer that is not known.
	Doubted []Fact[string] `json:",omitzero"`
	// Guard is the mechanism that protects the action.
	Guard Fact[Guard] `json:",omitzero"`
	// Observes reports whether the guard only counts duplicates, without blocking them.
	Observes Fact[bool] `json:",omitzero"`
	// Places are where the program sets it up.
	Places []document.Source `json:",omitzero"`

	// Does says in a few words what it does: "writes an invoice for each order".
	Does Fact[string] `json:",omitzero"`
	// Route is the method and path of an HTTP endpoint. Topic and Broker are the source of its messages; Broker is
	// "kafka", "nats", "amqp", "redis", "sqs", "sql" or "go channel".
	Route, Topic, Broker Fact[string] `json:",omitzero"`
	// Damage is what it costs if it runs twice.
	Damage Fact[Damage] `json:",omitzero"`
	// Again lists the sources of duplicates.
	Again []Fact[Sender] `json:",omitzero"`

	Key   Fact[Key]   `json:",omitzero"`
	Scope Fact[Scope] `json:",omitzero"`
	// MakerAssumed means that no source shows who makes the key, and ByType that each type of message has its own keys.
	MakerAssumed, ByType bool `json:",omitzero"`
	// Fingerprint reports whether content is compared. Compared and Ignored list the fields, each with its reason in
	// Why.
	Fingerprint Fact[bool]     `json:",omitzero"`
	Compared    []Fact[string] `json:",omitzero"`
	Ignored     []Fact[string] `json:",omitzero"`

	// Recovery is the recovery path after a crash.
	Recovery Fact[Recovery] `json:",omitzero"`
	// MaxAttempts is how many runs of a leased message or of a job may fail.
	MaxAttempts Fact[int] `json:",omitzero"`
	// Lease is how long an unresponsive process keeps an intent, Timeout how long one run may take, Retention how long
	// claims are kept, and Horizon how late a duplicate can arrive.
	Lease, Timeout, Retention, Horizon Fact[time.Duration] `json:",omitzero"`
	// Answers is how much of an answer is stored: "full", "code" or "nothing". Its Why describes the content. Sealed
	// reports whether answers are encrypted.
	Answers Fact[string] `json:",omitzero"`
	Sealed  Fact[bool]   `json:",omitzero"`
	// ReusedStatus is the HTTP status for a reused key: 422 or 409. Renewed reports whether an expired key may be used
	// again instead of being refused.
	ReusedStatus Fact[int]  `json:",omitzero"`
	Renewed      Fact[bool] `json:",omitzero"`

	// Writes are tables that its handler inserts into; Calls the providers that it calls, by profile as in
	// "stripe-v1", by name where no profile is known, or as [AnotherService].
	Writes []Fact[Write] `json:",omitzero"`
	// Changes are columns that it counts up or down, as in "account.balance": a second run changes them again.
	Changes []Fact[string] `json:",omitzero"`
	Calls   []Fact[string] `json:",omitzero"`
	// Deals are the purposes of its calls, where the program shows them.
	Deals []Fact[Deal] `json:",omitzero"`
	// OtherWrites reports whether it also updates or deletes rows, or inserts into a table whose name is not known.
	OtherWrites bool `json:",omitzero"`
	// Commit is how its writes commit, as far as the program shows it.
	Commit Fact[Commit] `json:",omitzero"`
	// Publishes are the messages that it sends.
	Publishes []Fact[Publication] `json:",omitzero"`
	// Wiring is known if the way from its guard to its handler could not be followed.
	Wiring Fact[Wiring] `json:",omitzero"`
	// Commands reports whether it handles the commands of a cqrs processor, whose type is always compared.
	Commands bool `json:",omitzero"`
	// Served reports whether it is a consumer of a service. That must have a fingerprint or say that it has none, and
	// keeps claims longer than Retention if the broker keeps messages longer.
	Served bool `json:",omitzero"`
	// Types are those of the messages that a service's consumer handles.
	Types []string `json:",omitzero"`
	// Steps are those of a saga.
	Steps []Step `json:",omitzero"`
	// RolledBack is the kind of the action that a saga runs after its last compensation, as in [Step], or empty.
	RolledBack string `json:",omitzero"`
}

// Commit is how the writes of a handler commit.
type Commit string

// How writes commit.
const (
	WithClaim     Commit = "with the claim"
	WithOffset    Commit = "with the offset" // in the transaction of watermill-sql's subscriber
	Apart         Commit = "apart"           // through a pool
	OtherContext  Commit = "other context"   // on MongoDB, with a context that lacks the transaction
	ByClient      Commit = "by the client"   // on DynamoDB, not by dynamodb.Add
	Unfollowed    Commit = "unfollowed"      // by something that could not be followed
	NoTransaction Commit = "no transaction"  // neither a write nor a use of the transaction was found
)

// Wiring is what is missing of the way from a guard to its handler.
type Wiring string

// What may be missing.
const (
	ByName       Wiring = "by name"       // consumer and handler only have the same name
	SomeConsumer Wiring = "some consumer" // one is selected for the handler at run time
	NoHandler    Wiring = "no handler"    // none was found for the consumer
)

// Publication is a kind of message that an action sends. What is known only at run time is empty.
type Publication struct {
	Topic, Type string
	Via         Via
	// Order is the field or expression that is the ordering key in the outbox, or [Unordered].
	Order string
}

// Unordered stands for no ordering key.
const Unordered = "-"

// Via is the way of a message to its broker.
type Via string

// The ways.
const (
	Outbox    Via = "outbox"
	Forwarder Via = "forwarder" // Watermill's own outbox
	Directly  Via = "directly"
)

// Sends reports whether the action publishes anything in this way.
func (a Action) Sends(via Via) bool {
	return slices.ContainsFunc(a.Publishes, func(one Fact[Publication]) bool { return one.Is.Via == via })
}

// AttemptLimit says after how many failed runs a leased intent is parked, as in "10 attempts". It is nil for what its
// caller retries, which has no limit.
func (a Action) AttemptLimit() document.Text {
	switch {
	case a.Guard.Is != Lease, a.Kind != Message && a.Kind != Job:
		return nil
	case !a.MaxAttempts.Known():
		return document.Textf("the allowed number of attempts")
	case a.MaxAttempts.Is == 1:
		return document.Textf("one attempt")
	}
	return document.Textf("%d attempts", a.MaxAttempts.Is)
}

// Kind is how an action is triggered.
type Kind string

// The kinds.
const (
	Message Kind = "message" // by a broker
	Request Kind = "request" // by a client, over HTTP
	Webhook Kind = "webhook" // by another company
	Saga    Kind = "saga"    // by the program, in several steps
	Job     Kind = "job"     // by a schedule
	Call    Kind = "call"    // by the program itself
)

// Guard is the mechanism that makes an action take effect once.
type Guard string

// The guards.
const (
	Nothing     Guard = "nothing"
	Transaction Guard = "transaction" // claim and effect commit together
	Lease       Guard = "lease"       // a record with a lease, for effects outside the database
	Steps       Guard = "steps"       // a saga
	Own         Guard = "own"         // other means than oncebox, according to the answers or the program
)

// Damage is what a second run costs.
type Damage struct {
	Kind Cost
	// Text says it for this action: "the customer is charged twice".
	Text string
}

// Cost is the kind of a damage.
type Cost string

// Costs, the worst first.
const (
	Money    Cost = "money"
	Records  Cost = "data"
	Patience Cost = "patience"
	None     Cost = "nothing"
)

// Sender is a source of duplicates.
type Sender string

// The senders.
const (
	DoubleClick   Sender = "double-click"
	ClientRetry   Sender = "client-retry"
	Redelivery    Sender = "redelivery"
	WebhookResend Sender = "webhook-resend"
	CronOverlap   Sender = "cron-overlap"
	LoadBalancer  Sender = "load-balancer"
)

// Key describes the idempotency key of an action.
type Key struct {
	// How says what it is made of: "metadata order_id", "header Idempotency-Key", "JSON id", "message id".
	How string
	// Example is a sample key.
	Example string
	// By is who makes it.
	By Maker
	// Bits is the number of random bits in the key, or 0 if it is not random or unknown.
	Bits int
}

// Maker is who makes a key.
type Maker string

// Who makes keys.
const (
	Client  Maker = "client"  // the caller
	Server  Maker = "server"  // the system, when it creates the intent
	Derived Maker = "derived" // computed from fields on each attempt
	Other   Maker = "other"   // another company, as with webhooks
)

// Scope is the namespace of a key.
type Scope string

// Scopes.
const (
	User     Scope = "user"
	Account  Scope = "account"
	Tenant   Scope = "tenant"
	Everyone Scope = "everyone"
)

// Recovery describes how an intent is recovered after its process has died.
type Recovery struct {
	Path Path
	// Window is how long a repetition is safe, for [Repeat].
	Window time.Duration
}

// Path is the kind of a [Recovery]. None is a blind retry.
type Path string

// The paths.
const (
	RollBack Path = "roll back" // nothing was committed, and the message is redelivered
	Repeat   Path = "repeat"    // the same call with the same key, within a window
	Ask      Path = "ask"       // the outcome is looked up at the provider
	Decide   Path = "decide"    // an operator decides
	Abandon  Path = "abandon"   // it is abandoned, and never run again
	Resume   Path = "resume"    // a saga goes on with its next step, or undoes those that are done
)

// Write is a row that a handler inserts.
type Write struct {
	Table string
	// Columns are those of the statement, as far as they can be read.
	Columns []string
	// Conflict reports whether the statement tolerates an existing row.
	Conflict bool
	// Target are the columns that ON CONFLICT names. Postgres refuses the statement unless they are unique.
	Target []string
	// Fresh are the columns that get another value in each run, or [SomeColumn] if any of them may.
	Fresh []string
	// Tx reports whether the row is known to be written in the claim's transaction.
	Tx bool
	// Inserts is "document" if Table is a collection of MongoDB, [Item] on DynamoDB, and empty for a row.
	Inserts string `json:",omitzero"`
}

// SomeColumn stands for a column that is not known.
const SomeColumn = "?"

// AnotherService names a called service whose address is known only at run time.
const AnotherService = "another service"

// Deal is what a provider is called for.
type Deal struct {
	// With is the provider, as in [Action].Calls.
	With string
	// For is the call's purpose. It is empty if the call moves no money, or continues an earlier call.
	For Purpose
}

// Purpose says which way money goes.
type Purpose string

// The purposes.
const (
	Payment Purpose = "payment"
	Refund  Purpose = "refund"
	Payout  Purpose = "payout"
)

// Step is a step of a saga, as its runner stores it.
type Step struct {
	Name string `json:"name"`
	// Kind and Undo are "local", "leased" or "commanded"; Undo is empty without a compensation.
	Kind string `json:"kind"`
	Undo string `json:"undo,omitempty"`
	// Pivot marks the step after which the saga cannot be compensated, and Harmless a step that needs no compensation.
	Pivot    bool `json:"pivot,omitempty"`
	Harmless bool `json:"harmless,omitempty"`
	// Event marks a step that waits for an event. Its Kind is "commanded".
	Event bool `json:"event,omitempty"`
	// Given marks the step that stands for a saga's RolledBack in its stored rules. No action has such a step.
	Given bool `json:"given,omitempty"`
	// Attempts is how many runs may fail.
	Attempts int `json:"attempts"`
	// By is the consumer that performs it, if it is leased.
	By string `json:"-"`
}
