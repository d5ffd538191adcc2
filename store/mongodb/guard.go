package mongodb

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// guard is what a Guard knows of its client.
type guard struct {
	// pinnedPool is the size of a pool in which each transaction holds a connection; 0 if none does, or it has no limit.
	pinnedPool uint64
	// unconnected is when the client last had no connection to a server.
	unconnected atomic.Pointer[time.Time]
}

// guardedKey marks a command by which a store finds out whether its client has a Guard.
type guardedKey struct{}

// commitsKey holds a counter of the commands that one commit takes.
type commitsKey struct{}

// Guard is required of a store's client. It makes the client stop a write that a handler sends with its context but in a session of its own, as WithTransaction
// does. Such a write would commit by itself, and again with each retry. The run fails instead, with an error that says so.
// It also fails a run in which a write has failed, even if the handler flattens or ignores the error.
// With loadBalanced, where each transaction holds a connection, the pool gets no limit unless the options set one.
// Call it last, since it adds to the monitors that the options have:
//
//	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url)))
func Guard(client *options.ClientOptions) *options.ClientOptions {
	g := watchPool(client)
	var monitor event.CommandMonitor
	if client.Monitor != nil {
		monitor = *client.Monitor
	}
	next, nextFailed, nextSucceeded := monitor.Started, monitor.Failed, monitor.Succeeded
	monitor.Succeeded = func(ctx context.Context, command *event.CommandSucceededEvent) {
		if noteRefusal(ctx, command); nextSucceeded != nil {
			nextSucceeded(ctx, command)
		}
	}
	monitor.Failed = func(ctx context.Context, command *event.CommandFailedEvent) {
		if noteFailure(ctx, command); nextFailed != nil {
			nextFailed(ctx, command)
		}
	}
	monitor.Started = func(ctx context.Context, command *event.CommandStartedEvent) {
		merges := command.CommandName == "aggregate" && writesItsResult(command.Command)
		if noteStart(ctx, command, merges); merges || isWrite(command.CommandName) {
			stopIfStray(ctx)
		}
		switch command.CommandName {
		case "hello":
			if s, asks := ctx.Value(guardedKey{}).(*Store); asks {
				s.guard.Store(g)
			}
		case "commitTransaction":
			if sent, counts := ctx.Value(commitsKey{}).(*int); counts {
				*sent++
			}
		}
		if next != nil {
			next(ctx, command)
		}
	}
	return client.SetMonitor(&monitor)
}

func writesItsResult(aggregate bson.Raw) bool {
	pipeline, _ := aggregate.Lookup("pipeline").ArrayOK()
	stages, _ := pipeline.Values()
	return slices.ContainsFunc(stages, func(value bson.RawValue) bool {
		stage, is := value.DocumentOK()
		return is && (!stage.Lookup("$merge").IsZero() || !stage.Lookup("$out").IsZero())
	})
}

// guardedHandler returns the context of the running handler that ctx is derived from, or nil.
func guardedHandler(ctx context.Context) *handlerContext {
	handler, _ := ctx.Value(memberKey{}).(*handlerContext)
	if handler == nil || handler.of.closed.Load() {
		return nil
	}
	return handler
}

// stopIfStray ends the handler's context, which the driver looks at between telling a monitor and sending.
func stopIfStray(ctx context.Context) {
	handler := guardedHandler(ctx)
	if handler == nil {
		return
	}
	session := handler.of.sessionIn(ctx)
	if session == handler.of.lent && handler.of.isIntact() || session != nil && session.Client() != handler.of.s.db.Client() {
		return
	}
	cause := errOwnSession
	if handler.stop(cause); ctx.Err() == nil { // as after context.WithoutCancel
		cause = errStrayWrite
	}
	_ = handler.of.doom(cause)
}

// watchPool adds to the client's pool monitor. Behind a load balancer, handlers could hold all connections, and leave none
// for the heartbeat and the store's reads.
func watchPool(client *options.ClientOptions) *guard {
	g, next := new(guard), client.PoolMonitor
	if client.LoadBalanced != nil && *client.LoadBalanced {
		if client.MaxPoolSize == nil {
			client.SetMaxPoolSize(0)
		}
		g.pinnedPool = *client.MaxPoolSize
	}
	client.SetPoolMonitor(&event.PoolMonitor{Event: func(e *event.PoolEvent) {
		if e.Type == event.ConnectionPoolCleared || e.Type == event.ConnectionCheckOutFailed && e.Reason != event.ReasonTimedOut {
			g.unconnected.Store(new(time.Now()))
		}
		if next != nil && next.Event != nil {
			next.Event(e)
		}
	}})
	return g
}

func (g *guard) hadNoConnectionSince(since time.Time) bool {
	at := g.unconnected.Load()
	return at != nil && !at.Before(since)
}

// warnOfPinnedPool is for a client that has been greeted.
func (s *Store) warnOfPinnedPool(ctx context.Context) {
	if g := s.guard.Load(); g.pinnedPool > 0 {
		s.config.Logger.WarnContext(ctx, "with loadBalanced, each transaction holds a connection of a limited pool", "max_pool_size", g.pinnedPool,
			"risk", "handlers that hold all connections stall, and their process is taken for dead",
			"next", "remove maxPoolSize, or keep it above twice the number of handlers that run at once")
	}
}
