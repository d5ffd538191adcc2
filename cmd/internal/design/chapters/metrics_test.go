package chapters_test

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/store/memory"
)

var (
	compared = regexp.MustCompile(`[<>=]=?\s*([\d.]+(?:\s*\*\s*[\d.]+)*)`)
	window   = regexp.MustCompile(`\[(\d+)([mhd])\]`)
)

// product is that of an expression such as 2 * 24 * 3600.
func product(t *testing.T, expression string) float64 {
	t.Helper()
	result := 1.0
	for factor := range strings.SplitSeq(expression, "*") {
		number, err := strconv.ParseFloat(strings.TrimSpace(factor), 64)
		require.NoError(t, err)
		result *= number
	}
	return result
}

func TestMetrics_ThresholdsAreThoseOfTheAlerts(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../../docs/monitoring/alerts.yaml")
	require.NoError(t, err)
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				For         time.Duration
				Labels      map[string]string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(text, &file))
	checked := 0
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			name := rule.Alert + " " + rule.Labels["severity"]
			said, is := chapters.Thresholds[name]
			if !is {
				continue
			}
			var above []float64
			fires, _, _ := strings.Cut(rule.Expr, "unless")
			for _, one := range compared.FindAllStringSubmatch(fires, -1) {
				above = append(above, product(t, one[1]))
			}
			var within time.Duration
			if found := window.FindStringSubmatch(rule.Expr); found != nil {
				count, err := strconv.Atoi(found[1])
				require.NoError(t, err)
				within = time.Duration(count) * map[string]time.Duration{"m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}[found[2]]
			}
			require.Equal(t, above, said.Above, name)
			require.Equal(t, within, said.Within, name)
			require.Equal(t, rule.For, said.Lasts, name)
			checked++
		}
	}
	require.Len(t, chapters.Thresholds, checked, "each threshold is that of an alert")
}

// read is what a section says.
func read(t *testing.T, written document.Document, id string) string {
	t.Helper()
	return said(document.Document{Sections: []document.Section{section(t, written, id)}})
}

// registered notes the names of metrics.
type registered map[string]bool

func (r registered) Register(one prometheus.Collector) error {
	all := make(chan *prometheus.Desc)
	go func() { one.Describe(all); close(all) }()
	for desc := range all {
		r[regexp.MustCompile(`fqName: "(\w+)"`).FindStringSubmatch(desc.String())[1]] = true
	}
	return nil
}

func (r registered) MustRegister(...prometheus.Collector) {}
func (r registered) Unregister(prometheus.Collector) bool { return false }

func TestMetrics_AreThereUnderTheseNames(t *testing.T) {
	t.Parallel()
	names := make(registered)
	m, err := metrics.New(metrics.Config{Registerer: names})
	require.NoError(t, err)
	require.NoError(t, m.WatchStore(memory.New(), metrics.StoreConfig{}))
	for _, id := range []string{"metrics", "runbook"} {
		found := regexp.MustCompile(`\b(?:idempotency|oncebox)_\w+`).FindAllString(read(t, shop(nil), id), -1)
		require.NotEmpty(t, found)
		for _, one := range found {
			require.True(t, names[one] || one == "idempotency_key", "%s: %s", id, one) // the latter is a column of exports
		}
	}
}

func TestMetrics_SlowIsMeasuredByTheTimeoutsOfTheSystem(t *testing.T) {
	t.Parallel()
	half := defaults.HandlerTimeout / 2 / time.Second
	require.Contains(t, said(shop(nil)), fmt.Sprintf("p99 above %d s, for 10 min", half))
	told := said(shop(func(f *design.Facts) { action(t, f, "payments").Timeout = known(2 * time.Minute) }))
	require.Contains(t, told, "1 minute in payments\n")
	require.Contains(t, told, fmt.Sprintf("%d s in transfers, orders and billing", half))
}

func TestMetrics_WakeWhereItIsAboutMoney(t *testing.T) {
	t.Parallel()
	const money = "one, where money is at stake: "
	require.Contains(t, said(shop(nil)), "more than 50; any where money is at stake: payments, transfers and orders")
	require.Contains(t, said(shop(nil)), money+"payments, transfers and orders")
	require.Contains(t, said(shop(func(f *design.Facts) {
		action(t, f, "orders").Damage = known(design.Damage{Kind: design.Patience})
	})), money+"payments and transfers |")
}
