// Package programs finds the programs that tests start, and says how to install those that are missing. It installs none.
package programs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Program is one that must be on the machine.
type Program struct {
	name string
	// places are tried in order: names in PATH, and patterns of paths.
	places []string
	// variable may name a folder with the first of places, which then is the only place.
	variable string
	// debian are the packages that have it. Without any, remedy says what to do.
	debian, remedy string
}

// The programs. MongoDB and Valkey count as there if micromamba is, with which tests get them into the user's cache.
var (
	Git        = Program{name: "git", places: []string{"git"}, debian: "git"}
	Compiler   = Program{name: "a C compiler, for the race detector", places: []string{"gcc", "clang"}, debian: "gcc libc6-dev"}
	Java       = Program{name: "Java 17, for Kafka and ElasticMQ", places: []string{"java"}, debian: "openjdk-17-jre-headless"}
	Redis      = Program{name: "Redis", places: []string{"redis-server"}, debian: "redis-server"}
	PgBouncer  = Program{name: "PgBouncer", places: []string{"pgbouncer", "/usr/sbin/pgbouncer"}, debian: "pgbouncer"}
	Chromium   = Program{name: "Chromium", places: []string{"chromium", "chromium-browser", "google-chrome"}, debian: "chromium"}
	Prometheus = Program{name: "Prometheus", places: []string{"prometheus"}, variable: "PROMETHEUS_BIN", debian: "prometheus"}
	Promtool   = Program{name: "promtool", places: []string{"promtool"}, variable: "PROMETHEUS_BIN", debian: "prometheus"}
	// What Debian puts into PATH changes the user first.
	RabbitMQ = Program{
		name: "RabbitMQ", places: []string{"/usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin/rabbitmq-server", "rabbitmq-server"},
		variable: "RABBITMQ_BIN", debian: "rabbitmq-server",
	}
	MongoDB = Program{name: "MongoDB", places: []string{"mongos", "micromamba"}, variable: "MONGODB_BIN", remedy: fromCondaForge + "mongod and mongos"}
	Valkey  = Program{name: "Valkey", places: []string{"valkey-server", "micromamba"}, remedy: fromCondaForge + "valkey-server"}
)

const fromCondaForge = `install micromamba ("${SHELL}" <(curl -L micro.mamba.pm/install.sh)), or put into PATH: `

// Find returns the program's path. The error says how to install it.
func (p Program) Find() (string, error) {
	if folder := os.Getenv(p.variable); folder != "" {
		path, err := exec.LookPath(filepath.Join(folder, filepath.Base(p.places[0])))
		if err != nil {
			return "", fmt.Errorf("%s names a folder without it: %w", p.variable, err)
		}
		return path, nil
	}
	for _, place := range p.places {
		if found, _ := filepath.Glob(place); filepath.IsAbs(place) && len(found) > 0 { // the only error is a bad pattern
			place = slices.Max(found)
		}
		if path, err := exec.LookPath(place); err == nil {
			return path, nil
		}
	}
	if p.debian == "" {
		return "", errors.New(p.remedy)
	}
	return "", fmt.Errorf("it is not installed (Debian: apt-get install %s)", p.debian)
}

// Missing returns nil if all are there. Otherwise it names each that is not, with one command for all that Debian has.
func Missing(all ...Program) error {
	var lines, names, packages []string
	for i, one := range all {
		_, err := one.Find()
		switch {
		case err == nil, slices.ContainsFunc(all[:i], func(before Program) bool { return before.name == one.name }):
		case one.debian == "" || os.Getenv(one.variable) != "":
			lines = append(lines, fmt.Sprintf("%s: %v", one.name, err))
		default:
			names, packages = append(names, one.name), append(packages, one.debian)
		}
	}
	if len(names) > 0 {
		slices.Sort(packages)
		lines = append(lines, strings.Join(names, "; ")+". On Debian:\n    sudo apt-get install "+strings.Join(slices.Compact(packages), " "))
	}
	if len(lines) == 0 {
		return nil
	}
	return errors.New("programs are missing:\n  " + strings.Join(lines, "\n  "))
}
