package monitoring

import (
	"math"
	"strconv"
	"strings"
)

// Written is a value in one of Grafana's units, as far as the dashboard uses them.
func Written(value float64, unit string) string {
	switch {
	case unit == "s":
		return seconds(value)
	case unit == "percentunit":
		return digits(value*100) + " %"
	case unit == "bytes":
		return scaled(value, 1024, " ", "B", "KiB", "MiB", "GiB", "TiB")
	case strings.HasPrefix(unit, "suffix:"):
		return scaled(value, 1000, "", "", "K", "M") + strings.TrimPrefix(unit, "suffix:")
	}
	return scaled(value, 1000, " ", "", "K", "M", "Mrd")
}

func seconds(value float64) string {
	for _, one := range []struct {
		least, length float64
		name          string
	}{{48 * 3600, 24 * 3600, "days"}, {2 * 3600, 3600, "hours"}, {120, 60, "min"}, {1, 1, "s"}, {1e-3, 1e-3, "ms"}, {1e-6, 1e-6, "µs"}} {
		if math.Abs(value) >= one.least {
			return digits(value/one.length) + " " + one.name
		}
	}
	return "0 s"
}

func scaled(value, by float64, space string, names ...string) string {
	at := 0
	for ; math.Abs(value) >= by && at < len(names)-1; at++ {
		value /= by
	}
	return strings.TrimSpace(digits(value) + space + names[at])
}

// digits writes three of them at most.
func digits(value float64) string {
	if math.Abs(value) < 0.1 {
		return strconv.FormatFloat(value, 'g', 2, 64)
	}
	precision := 0
	if size := math.Abs(value); size < 10 {
		precision = 2
	} else if size < 100 {
		precision = 1
	}
	text := strconv.FormatFloat(value, 'f', precision, 64)
	if strings.Contains(text, ".") {
		text = strings.TrimRight(strings.TrimRight(text, "0"), ".")
	}
	return text
}
