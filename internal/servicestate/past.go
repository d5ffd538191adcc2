package servicestate

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/store"
)

// PastOf returns what the rows and the reports of a store say of a consumer without a service, and of its topic. The newest report comes
// first. A damaged record shows nothing.
func PastOf(name, topic string, rows []store.Contract, reports []store.Reported) contract.Past {
	past := contract.Past{Name: name, Topic: topic, Read: make(map[string][]string), Contracts: make(map[string]*contract.Contract)}
	for _, row := range rows {
		var loop contract.Loop
		if of, is := strings.CutPrefix(row.Consumer, NameLoop); is && json.Unmarshal(row.Terms, &loop) == nil {
			if past.Read[of] = slices.Collect(maps.Keys(loop.Topics)); of == name {
				past.Loop = loop
			}
		} else if signed := new(contract.Contract); !strings.HasPrefix(row.Consumer, " ") && json.Unmarshal(row.Terms, signed) == nil {
			past.Contracts[row.Consumer] = signed
		}
	}
	for _, report := range slices.Backward(reports) {
		of, way := report.Consumer.Name, &contract.Way{Key: report.Settings.Key, Leased: report.Settings.Path == "leased"}
		switch {
		case report.Consumer.Shadow && of == name:
			past.Observed = way
		case report.Settings.Topics == "":
		default:
			past.HaveRun = append(past.HaveRun, of)
			if past.Read[of] = append(past.Read[of], strings.Split(report.Settings.Topics, "\n")...); of == name {
				past.Reported = way
			}
		}
	}
	return past
}
