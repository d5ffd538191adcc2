package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

// In the scene "crowd", clients send one key to guards in several processes. A handler does not return before each client has
// a request that runs it too, or waits for it.

const (
	processes = 4
	// serverVariable holds the store and the prefix or table of a process that serves.
	serverVariable = "ONCEBOX_RACES_SERVER"
	// effect is what a process prints when its handler runs.
	effect = "effect"
)

type removable interface {
	consumer.LeasedStore
	Remove(ctx context.Context) error
}

func openStore(kind, name string) (removable, error) {
	if kind == "redis" {
		return rig.OpenRedis(os.Getenv(rig.RedisVariable), name)
	}
	return rig.OpenDynamoDB("", dynamodb.Config{Table: name})
}

// serve prints its address, and then each effect and each request that waits. Handlers return once its input has ended.
func serve(ctx context.Context, told string) error {
	kind, name, _ := strings.Cut(told, " ")
	st, err := openStore(kind, name)
	if err != nil {
		return err
	}
	guard, err := httpguard.New(st, httpguard.Config{
		Name: "charges", Scope: httpguard.Everyone, Recovery: consumer.Manual(), HandlerTimeout: rig.Patience, Lease: rig.Patience,
		OnEvent: func(_ context.Context, event consumer.Event) {
			if event.Kind == consumer.EventBusy {
				fmt.Println(event.Kind)
			}
		},
	})
	if err != nil {
		return err
	}
	released := make(chan struct{})
	server := httptest.NewServer(guard.Middleware(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Println(effect)
		<-released
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, rand.Text())
	})))
	defer server.Close()
	fmt.Println(server.URL)
	_, err = io.Copy(io.Discard, os.Stdin)
	close(released)
	<-ctx.Done()
	return err
}

// server is a process that serves.
type server struct {
	url              string
	release          io.Closer
	effects, waiting atomic.Int64
	// stop returns when all that it has printed is counted.
	stop func()
}

func startServer(ctx context.Context, kind, name string) (*server, error) {
	process := child.Self(ctx, serverVariable+"="+kind+" "+name)
	input, err := process.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := process.Start(); err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(output)
	if !lines.Scan() {
		return nil, errors.Join(errors.New("a server has not started"), process.Wait())
	}
	s := &server{url: lines.Text(), release: input}
	var counting sync.WaitGroup
	counting.Go(func() {
		for lines.Scan() {
			if lines.Text() == effect {
				s.effects.Add(1)
			} else {
				s.waiting.Add(1)
			}
		}
	})
	s.stop = sync.OnceFunc(func() {
		_ = process.Process.Kill()
		counting.Wait()
		_ = process.Wait() // it was killed
	})
	return s, nil
}

func crowds(ctx context.Context, requests, clients int, out io.Writer) error {
	for _, kind := range []string{"redis", "dynamodb"} {
		if err := crowd(ctx, kind, requests, clients, out); err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
	}
	return nil
}

func crowd(ctx context.Context, kind string, requests, clients int, out io.Writer) (err error) {
	name := rig.Name()
	st, err := openStore(kind, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, st.Remove(ctx)) }()
	if db, is := st.(*rig.DynamoDB); is {
		if err := db.Create(ctx); err != nil {
			return err
		}
	}
	servers := make([]*server, processes)
	for i := range servers {
		if servers[i], err = startServer(ctx, kind, name); err != nil {
			return err
		}
		defer servers[i].stop()
	}
	got := &answers{client: http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}, key: rand.Text(), bodies: make(map[string]bool)}
	defer got.client.CloseIdleConnections()
	if err := got.storm(ctx, servers, requests, clients); err != nil {
		return err
	}
	var effects, waited int64
	for _, one := range servers {
		one.stop()
		effects, waited = effects+one.effects.Load(), waited+one.waiting.Load()
	}
	fmt.Fprintf(out, "CROWD store=%s requests=%d clients=%d processes=%d waited=%d replayed=%d answers=%d effects=%d\n",
		kind, requests, clients, processes, waited, got.replayed, len(got.bodies), effects)
	if effects != 1 || len(got.bodies) != 1 || got.replayed != requests-1 {
		return errors.New("there must be one effect, whose answer all other requests get")
	}
	return nil
}

// answers are what the requests for a key have got.
type answers struct {
	client http.Client
	key    string

	mu       sync.Mutex // guards the rest
	bodies   map[string]bool
	replayed int
}

func (a *answers) storm(ctx context.Context, servers []*server, requests, clients int) error {
	all, ctx := errgroup.WithContext(ctx)
	for client := range clients {
		all.Go(func() (err error) {
			for i := client; i < requests && err == nil; i += clients {
				err = a.ask(ctx, servers[client%len(servers)].url)
			}
			return err
		})
	}
	all.Go(func() error {
		err := rig.Until(ctx, "each client has a request under way", func() bool {
			var arrived int64
			for _, one := range servers {
				arrived += one.effects.Load() + one.waiting.Load()
			}
			return arrived >= int64(clients)
		})
		for _, one := range servers {
			err = errors.Join(err, one.release.Close())
		}
		return err
	})
	return all.Wait()
}

func (a *answers) ask(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(`{"cents":1200}`))
	if err != nil {
		return err
	}
	request.Header.Set(httpguard.DefaultHeader, a.key)
	response, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusCreated {
		return errors.Join(err, fmt.Errorf("the answer is %s: %s", response.Status, body))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.bodies[string(body)] = true
	if response.Header.Get(httpguard.ReplayedHeader) == "true" {
		a.replayed++
	}
	return nil
}
