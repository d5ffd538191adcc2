package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

// served is a running `oncebox console`, and a browser for it.
type served struct {
	t           *testing.T
	base, token string
	client      *http.Client
}

func (b *bed) console(args ...string) served {
	b.t.Helper()
	ctx, stop := context.WithCancel(b.t.Context())
	printed, out := io.Pipe()
	status := make(chan int, 1)
	go func() {
		defer out.Close()
		status <- run(ctx, append([]string{"console", "--schema", b.db.Schema, "--who", "operator"}, args...), nil, out, b.t.Output())
	}()
	b.t.Cleanup(func() { stop(); require.Zero(b.t, <-status) })
	link, err := bufio.NewReader(printed).ReadString('\n')
	require.NoError(b.t, err)
	base, token, _ := strings.Cut(strings.TrimSpace(link), "?")
	require.Regexp(b.t, `^http://127\.0\.0\.1:\d+/\w+/$`, base)
	jar, err := cookiejar.New(nil)
	require.NoError(b.t, err)
	return served{b.t, base, "?" + token, &http.Client{Jar: jar}}
}

// ask sends the browser's cookies, also if it names another host.
func (s served) ask(status int, method, address, host string) string {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.base+address, nil)
	require.NoError(s.t, err)
	if request.Host = host; host != "" {
		for _, cookie := range s.client.Jar.Cookies(request.URL) {
			request.AddCookie(cookie)
		}
	}
	answer, err := s.client.Do(request)
	require.NoError(s.t, err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	require.NoError(s.t, err)
	require.Equal(s.t, status, answer.StatusCode, "%s: %s", address, page)
	return string(page)
}

func (s served) get(address string) string { return s.ask(http.StatusOK, http.MethodGet, address, "") }

func TestConsole_IsForOneBrowserAndReadOnlyUnlessAllowed(t *testing.T) {
	b := setup(t)
	b.do(2, "console", "--allow", "secret")
	b.do(2, "console", "--port", "65536")
	for _, allowed := range []string{"", "drop", "all"} {
		s := b.console("--allow", allowed)
		s.ask(http.StatusForbidden, http.MethodGet, "", "")
		s.ask(http.StatusForbidden, http.MethodGet, "?token=wrong", "")
		s.ask(http.StatusForbidden, http.MethodGet, s.token, "other.test")
		require.Contains(t, s.get(s.token), "Nothing needs attention")
		s.ask(http.StatusOK, http.MethodGet, "", "localhost:9000")
		another := served{t, s.base, s.token, &http.Client{}}
		another.ask(http.StatusForbidden, http.MethodGet, s.token, "")
		for _, action := range console.Actions() {
			status := http.StatusForbidden
			another.ask(status, http.MethodPost, string(action), "")
			s.ask(status, http.MethodPost, string(action), "other.test")
			if allowed == "all" || allowed == string(action) {
				status = http.StatusBadRequest // its form is empty
			}
			s.ask(status, http.MethodPost, string(action), "")
		}
	}
}

// A real shell splits each line. What changes something is refused as it is shown, and then runs dry.
func TestConsole_EachCommandThatAPageShowsRuns(t *testing.T) {
	const suffix = ` $(echo x) 'a' "b"; *`
	b := setup(t)
	shop, err := brokenshop.Open(t.Context(), b.Store, brokenshop.Config{Suffix: suffix, Letters: 2, Unknown: 2, Sagas: 2, Refunds: 51})
	require.NoError(t, err)
	defer shop.Close()
	_, err = b.db.Pool.Exec(t.Context(), `UPDATE `+b.db.Schema+`.consumer SET since = now() - interval '3 hours'`)
	require.NoError(t, err)
	b.signLeased("mailer"+suffix, true)
	b.signLeased("archive"+suffix, true)
	b.do(0, "consumers", "pause", "archive"+suffix, "--why", "rates")
	reader := role(t, b.db, "reader") // is enough for every page
	grant(t, b.db, "--role", reader, "--for", "reader")
	as(t, b.db, reader)
	s := b.console()
	t.Setenv(cli.DSNVariable, b.db.DSN)
	s.get(s.token)
	lines := brokenshop.Commands(s.get("trail?about=letter&who=operator") + s.get("list?class=expired&topic=orders&before=2026-01-02T15:04:05Z"))
	for _, page := range brokenshop.Crawl(s.get) {
		lines = append(lines, brokenshop.Commands(page)...)
	}
	slices.Sort(lines)
	lines = slices.Compact(lines)
	require.Greater(t, len(lines), 60)
	for _, line := range lines {
		split, err := exec.CommandContext(t.Context(), "sh", "-c", `oncebox() { printf '%s\n' "$@"; }; `+line).Output()
		require.NoError(t, err, line)
		words := strings.Split(strings.TrimSuffix(string(split), "\n"), "\n")
		require.Equal(t, strings.Count(line, "$("), strings.Count(string(split), suffix+"\n"), line)
		if mustBeThere(t, "console", words, true); words[0] == "top" || words[0] == "sweep" {
			continue
		}
		if slices.Contains(words, "--why") {
			status, _, _ := execute(t, "", words...)
			require.Equal(t, 2, status, line)
			words = append(words, "--dry-run")
		}
		status, out, errOut := execute(t, "", words...)
		require.Contains(t, []int{0, 3}, status, "%s\n%s%s", line, out, errOut)
		require.False(t, slices.Contains(words, "--forecast") && strings.HasPrefix(out, "0 would"), "%s selects nothing", line)
		if at := slices.Index(words, "--expect"); at >= 0 {
			words[at+1] = "skipped"
			status, _, _ = execute(t, "", words...)
			require.Equal(t, 1, status, line)
		}
	}
}
