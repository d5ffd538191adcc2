package beside

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Address is where a configuration connects to.
type Address struct {
	// Servers has each server once, in the given order. It is empty if pgx rejects the configuration.
	Servers []Server
	// ConnectTimeout applies to each server; zero means no limit.
	ConnectTimeout time.Duration
}

// Server is one host and port of an [Address].
type Server struct {
	// Host is a name, an IP address, or the folder of a socket.
	Host string
	port uint16
	ip   string // given in the address, so that Host is not looked up
}

func (a *Address) add(server Server) {
	if !slices.Contains(a.Servers, server) {
		a.Servers = append(a.Servers, server)
	}
}

// AddressOf reads a configuration. It uses no network, and calls no hook.
func AddressOf(config *pgx.ConnConfig) Address {
	if config.Connect2Options != nil {
		return dryRun(config.Connect2String)
	}
	address := Address{ConnectTimeout: config.ConnectTimeout}
	for _, attempt := range attemptsOf(config) {
		address.add(Server{Host: attempt.Host, port: attempt.Port})
	}
	return address
}

// attemptsOf may list a server twice: with TLS and without.
func attemptsOf(config *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
}

// dryRun notes where Connect2 would dial. pgx exports no parser for such an address, which also draws on the environment and on files.
func dryRun(connString string) (address Address) {
	const unresolved = "0.0.0.0"
	var current pgconn.ConnectionInfo
	var options pgx.ConnectOptions2
	options.LookupFunc = func(context.Context, string) ([]string, error) { return []string{unresolved}, nil }
	options.PasswordProvider = func(_ context.Context, next pgconn.ConnectionInfo) (string, error) {
		current = next
		return "", nil
	}
	options.DialFunc = func(ctx context.Context, network, target string) (net.Conn, error) {
		ip, _, _ := net.SplitHostPort(target)
		if network != "tcp" || ip == unresolved {
			ip = ""
		}
		address.add(Server{Host: cmp.Or(current.Host, ip), port: current.Port, ip: ip})
		if deadline, ok := ctx.Deadline(); ok {
			address.ConnectTimeout = time.Until(deadline).Round(time.Second)
		}
		return nil, errors.ErrUnsupported
	}
	onceInOrder := override(override(connString, "load_balance_hosts", "disable"), "target_session_attrs", "any")
	_, _ = pgx.Connect2(context.Background(), onceInOrder, options) // every dial fails
	return address
}

// Only returns a copy of config that connects to no other server. The server must be from [AddressOf] that config.
func (s Server) Only(config *pgx.ConnConfig) *pgx.ConnConfig {
	config = config.Copy()
	if config.Connect2Options != nil {
		config.Connect2Options.ConnStringAllowedKeys = nil
		for key, value := range map[string]string{"host": s.Host, "hostaddr": s.ip, "port": strconv.Itoa(int(s.port))} {
			config.Connect2String = override(config.Connect2String, key, value)
		}
		return config
	}
	own := slices.DeleteFunc(attemptsOf(config), func(attempt *pgconn.FallbackConfig) bool { return attempt.Host != s.Host || attempt.Port != s.port })
	config.Host, config.Port, config.TLSConfig, config.Fallbacks = s.Host, s.port, own[0].TLSConfig, own[1:]
	return config
}

var (
	// endsInEmptyValue finds a last key that would take an appended setting for its value.
	endsInEmptyValue = regexp.MustCompile(`(^|\s)\w+\s*=\s*$`)
	// loginOfURL finds the user and the password, which may have a question mark.
	loginOfURL = regexp.MustCompile(`^[^@/]*@`)
)

// override appends a setting to a URL or to a list of settings. In both, the last value of a key counts.
func override(connString, key, value string) string {
	scheme, rest, _ := strings.Cut(connString, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		if endsInEmptyValue.MatchString(connString) {
			connString += "''"
		}
		return connString + " " + key + "='" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value) + "'"
	}
	_, query, hasQuery := strings.Cut(loginOfURL.ReplaceAllString(rest, ""), "?")
	switch {
	case !hasQuery:
		connString += "?"
	case query != "" && !strings.HasSuffix(query, "&"):
		connString += "&"
	}
	return connString + key + "=" + strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
}
