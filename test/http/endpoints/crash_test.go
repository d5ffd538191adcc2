//go:build failpoint

package endpoints_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/extent"
)

const placeVariable = "ONCEBOX_ENDPOINT_PLACE"

func TestMain(m *testing.M) {
	if told := os.Getenv(placeVariable); told != "" {
		fmt.Fprintln(os.Stderr, runServer(told))
		os.Exit(1)
	}
	m.Run()
}

// runServer serves on the socket that it has inherited, until its parent is gone.
func runServer(told string) error {
	var at place
	listener, err := net.FileListener(os.NewFile(3, "socket"))
	if err := errors.Join(err, json.Unmarshal([]byte(told), &at)); err != nil {
		return err
	}
	go func() { _, _ = io.Copy(io.Discard, os.Stdin); os.Exit(0) }()
	db, err := drivers[at.Driver](context.Background(), at)
	if err != nil {
		return err
	}
	guard, err := httpguard.NewTransactional(db.store, configure())
	if err != nil {
		return err
	}
	endpoint := guard.Handler((&bed{database: db}).handler(func(context.Context) int { failpoint.Hit(failpoint.Written); return created }))
	return (&http.Server{ReadHeaderTimeout: patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if endpoint.ServeHTTP(w, r); r.Header.Get("Cut") != "" {
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		}
	})}).Serve(listener)
}

var failpoints = []string{failpoint.Claimed, failpoint.Written, failpoint.BeforeCommit, failpoint.Committed}

// startServer keeps a process going that dies at a failpoint, so many times. It returns its address.
func startServer(t *testing.T, at place, point string, deaths int64) (url string, died *atomic.Int64) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	socket, err := listener.File()
	require.NoError(t, err)
	died = new(atomic.Int64)
	var keeper sync.WaitGroup
	t.Cleanup(func() { keeper.Wait(); require.NoError(t, errors.Join(socket.Close(), listener.Close())) })
	keeper.Go(func() {
		for ; t.Context().Err() == nil && died.Load() <= deaths; died.Add(1) {
			process := child.Self(t.Context(), child.JSON(placeVariable, at))
			process.ExtraFiles = []*os.File{socket}
			if died.Load() < deaths {
				process.Env = append(process.Env, "ONCEBOX_FAILPOINT="+point+":3")
			}
			_, _ = process.StdinPipe() // it closes when this process ends
			_ = process.Run()          // it is killed
		}
	})
	return "http://" + listener.Addr().String(), died
}

func TestCrash_EachKeyHasOneRowAndEveryClientItsID(t *testing.T) {
	t.Parallel()
	t.Run("pgx", func(t *testing.T) {
		survivesKills(t, newPostgres(t, "pgx"), extent.Of(200, 1000), extent.Of[int64](1, 5))
	})
	t.Run("sql", func(t *testing.T) { survivesKills(t, newPostgres(t, "sql"), 200, 1) })
}

// survivesKills sends ten requests for each key to four processes. Each is sent again until it has a whole answer.
func survivesKills(t *testing.T, at place, keys int, deaths int64) {
	const copies = 10
	b, seed := open(t, at), extent.Seed(t)
	urls, died := make([]string, len(failpoints)), make([]*atomic.Int64, len(failpoints))
	for i, point := range failpoints {
		urls[i], died[i] = startServer(t, at, point, deaths)
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4 * copies}}
	ids := make([]string, keys*copies)
	var cut atomic.Int64
	clients, ctx := errgroup.WithContext(t.Context())
	clients.SetLimit(4 * copies)
	for i := range ids {
		clients.Go(func() (err error) {
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			for random := rand.New(rand.NewPCG(seed, uint64(i))); ids[i] == "" && err == nil; {
				cuts := random.IntN(10) == 0
				if ids[i], err = try(ctx, client, urls[random.IntN(len(urls))], b.key(i/copies), cuts); cuts && ids[i] == "" {
					cut.Add(1)
				}
			}
			return err
		})
	}
	require.NoError(t, clients.Wait())
	for i, id := range ids {
		if require.Equal(t, ids[i-i%copies], id); i%copies == 0 {
			b.has(i/copies, id)
		}
	}
	for i, point := range failpoints {
		require.Equal(t, deaths, died[i].Load(), point)
	}
	require.Positive(t, cut.Load())
	t.Logf("requests=%d keys=%d kills=%d cut=%d", len(ids), keys, deaths*int64(len(failpoints)), cut.Load())
}

// try returns no ID and no error if the request is to be sent again.
func try(ctx context.Context, client *http.Client, url, key string, cuts bool) (id string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(key))
	if err != nil {
		return "", err
	}
	if request.Header.Set(httpguard.DefaultHeader, key); cuts {
		request.Header.Set("Cut", "yes")
	}
	answer, err := client.Do(request)
	if err != nil {
		return "", ctx.Err()
	}
	defer answer.Body.Close()
	switch body, err := io.ReadAll(answer.Body); {
	case err != nil, answer.StatusCode == http.StatusServiceUnavailable:
		return "", ctx.Err()
	case answer.StatusCode != created:
		return "", fmt.Errorf("%s: %s", answer.Status, body)
	default:
		return string(body), nil
	}
}
