//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log"
	"os"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
)

// tableVariable makes the test binary an instance of the function.
const tableVariable = "EXAMPLE_TABLE"

func TestMain(m *testing.M) {
	if table := os.Getenv(tableVariable); table == "" {
		m.Run()
	} else if err := serve(context.Background(), table); err != nil {
		log.Fatalln("instance:", err)
	}
}

// reply is what an instance says after a call.
type reply struct {
	Took      time.Duration
	Published []string
	// Before and After count the requests of the process so far.
	Before, After map[string]int
	// Left are the stacks of oncebox's goroutines.
	Left []string
}

// serve takes batches from standard input, as Lambda's runtime does from its API.
func serve(ctx context.Context, table string) error {
	client, err := connect(os.Getenv(dynamotest.Variable))
	if err != nil {
		return err
	}
	wire, events := new(dynamotest.Client), new(broker)
	f, err := newFunction(sdk.New(client.Options(), func(o *sdk.Options) { o.HTTPClient = wire }), table, events)
	for calls := json.NewDecoder(os.Stdin); err == nil && calls.More(); events.published = nil {
		var batch []Order
		if err := calls.Decode(&batch); err != nil {
			return err
		}
		began, before := time.Now(), wire.Counts()
		if err = f.handle(ctx, batch); err == nil {
			err = json.NewEncoder(os.Stdout).Encode(reply{time.Since(began), events.published, before, wire.Counts(), goroutinesLeft()})
		}
	}
	return err
}

// goroutinesLeft yields to those that are returning.
func goroutinesLeft() (left []string) {
	for range 1000 {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 2) // a builder does not fail
		others := strings.Split(stacks.String(), "\n\n")[1:]
		if left = slices.DeleteFunc(others, func(stack string) bool { return !strings.Contains(stack, "oncebox/oncebox") }); len(left) == 0 {
			break
		}
		runtime.Gosched()
	}
	return left
}

type instance struct {
	process  *os.Process
	calls    *json.Encoder
	replies  *json.Decoder
	requests map[string]int
}

func start(t *testing.T, table string) *instance {
	command := child.Self(t.Context(), tableVariable+"="+table)
	in, err := command.StdinPipe()
	require.NoError(t, err)
	out, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	t.Cleanup(func() { _ = command.Wait() }) // it has been killed
	return &instance{command.Process, json.NewEncoder(in), json.NewDecoder(out), map[string]int{}}
}

// call thaws the process for one batch, and returns the events that it has published.
func (i *instance) call(t *testing.T, batch []Order) []string {
	require.NoError(t, i.process.Signal(syscall.SIGCONT))
	require.NoError(t, i.calls.Encode(batch))
	var said reply
	require.NoError(t, i.replies.Decode(&said))
	require.Empty(t, said.Left, "goroutines after a call")
	require.Equal(t, i.requests, said.Before, "requests between calls")
	t.Logf("%d orders, %d new, in %v; requests so far: %v", len(batch), len(said.Published), said.Took, said.After)
	i.requests = said.After
	return said.Published
}

func (i *instance) freeze(t *testing.T) {
	require.NoError(t, i.process.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	_, err := syscall.Wait4(i.process.Pid, &status, syscall.WUNTRACED, nil)
	require.NoError(t, err)
	require.True(t, status.Stopped())
}

// Two instances take turns. One that is frozen must hold nothing that the other needs, and one that is not must stay silent.
func TestFunction_NeedsNothingBetweenCalls(t *testing.T) {
	table := "example-" + rand.Text()
	client, err := connect(os.Getenv(dynamotest.Variable))
	require.NoError(t, err)
	f, err := newFunction(client, table, new(broker))
	require.NoError(t, err)
	require.NoError(t, prepare(t.Context(), client, f.st))
	defer client.DeleteTable(t.Context(), &sdk.DeleteTableInput{TableName: &table})
	for _, frozen := range []bool{true, false} {
		instances, orders := []*instance{start(t, table), start(t, table)}, newOrders(12)
		var published []string
		for call := range 6 {
			one := instances[call%2]
			events := one.call(t, orders[max(2*call-2, 0):2*call+2])
			require.ElementsMatch(t, []string{orders[2*call].ID, orders[2*call+1].ID}, events, "events of call %d", call)
			if published = append(published, events...); frozen {
				one.freeze(t)
			}
		}
		for _, one := range instances {
			require.Empty(t, one.call(t, nil))
		}
		lost, doubled, err := audit(t.Context(), client, orders, published)
		require.NoError(t, err)
		require.Zero(t, lost)
		require.Zero(t, doubled)
	}
}

func TestFunction_TriesTheOrdersBehindOneThatFails(t *testing.T) {
	table, events := "example-"+rand.Text(), new(broker)
	client, err := connect(os.Getenv(dynamotest.Variable))
	require.NoError(t, err)
	f, err := newFunction(client, table, events)
	require.NoError(t, err)
	require.NoError(t, prepare(t.Context(), client, f.st))
	defer client.DeleteTable(t.Context(), &sdk.DeleteTableInput{TableName: &table})
	orders := newOrders(3)
	orders[1].ID = ""
	require.Error(t, f.handle(t.Context(), orders))
	require.ElementsMatch(t, []string{orders[0].ID, orders[2].ID}, events.published)
}
