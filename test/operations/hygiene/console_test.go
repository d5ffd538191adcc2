package hygiene_test

import (
	"bufio"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

// browse reads each page of the console, and searches for keys.
func (p *program) browse(t *testing.T) {
	var logged strings.Builder
	command := exec.CommandContext(t.Context(), p.path, p.args("console --allow all")...)
	command.Env, command.Stderr = p.env, &logged
	printed, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	link, err := bufio.NewReader(printed).ReadString('\n')
	require.NoError(t, err)
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	read := func(answer *http.Response, err error) string {
		require.NoError(t, err)
		defer answer.Body.Close()
		page, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, answer.StatusCode, "%s: %s", answer.Request.URL, page)
		p.Hear("the console", answer.Request.URL.String()+"\n"+string(page))
		return string(page)
	}
	browser := &http.Client{Jar: jar}
	base, _, _ := strings.Cut(link, "?")
	read(browser.Get(strings.TrimSpace(link)))                                                 //nolint:bodyclose // read does
	brokenshop.Crawl(func(address string) string { return read(browser.Get(base + address)) }) //nolint:bodyclose // read does
	for _, scope := range []string{"", p.billed.Scope} {
		read(browser.PostForm(base+"find", url.Values{"text": {p.billed.ID}, "scope": {scope}})) //nolint:bodyclose // read does
	}
	require.NoError(t, command.Process.Signal(os.Interrupt))
	require.NoError(t, command.Wait())
	p.Hear("oncebox console", logged.String())
}
