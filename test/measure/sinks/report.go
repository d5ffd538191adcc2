package main

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// way is a way from the outbox to a broker, which is measured again and again.
type way struct {
	to    target
	relay *relayed // nil: the raw client
	rates []float64
}

func (w *way) String() string {
	if w.relay == nil {
		return w.to.name + ", raw client"
	}
	return w.to.name + ", " + w.relay.promise
}

func (w *way) median() float64 {
	sorted := slices.Sorted(slices.Values(w.rates))
	return sorted[len(sorted)/2]
}

func report(out io.Writer, ways []*way) error {
	raw := make(map[string]float64)
	for _, one := range ways {
		if one.relay == nil {
			raw[one.to.name] = one.median()
		}
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "from the outbox to\tmessages a second\tover the raw client\t")
	for _, one := range ways {
		ratio := "not measured"
		if over := raw[one.to.name]; over > 0 {
			ratio = fmt.Sprintf("%.2f", one.median()/over)
		}
		fmt.Fprintf(table, "%s\t%.0f\t%s\t\n", one, one.median(), ratio)
	}
	return table.Flush()
}
