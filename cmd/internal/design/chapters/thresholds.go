package chapters

import "time"

// threshold is when an alert fires.
type threshold struct {
	// Above holds the numbers that the alert's expression compares with, in order.
	Above []float64
	// Within is the range of the query, and Lasts how long the condition must hold.
	Within, Lasts time.Duration
}

// thresholds are those of docs/monitoring/alerts.yaml, by alert and severity. A test compares them.
var thresholds = map[string]threshold{
	"OnceboxDuplicatesSpike warn":        {[]float64{1, 3}, day, 10 * time.Minute},
	"OnceboxLockTimeouts warn":           {[]float64{0}, 5 * time.Minute, 15 * time.Minute},
	"OnceboxLockTimeouts page":           {[]float64{25}, 5 * time.Minute, 5 * time.Minute},
	"OnceboxKeysReused warn":             {[]float64{0.1}, 5 * time.Minute, 10 * time.Minute},
	"OnceboxKeysReused page":             {[]float64{0}, 10 * time.Minute, 0},
	"OnceboxHandlersSlow warn":           {[]float64{0.5}, 5 * time.Minute, 10 * time.Minute},
	"OnceboxHandlersSlow page":           {[]float64{0.8}, 5 * time.Minute, 10 * time.Minute},
	"OnceboxKeysFlooded warn":            {[]float64{0}, 5 * time.Minute, 5 * time.Minute},
	"OnceboxOrphansReclaimed warn":       {[]float64{0}, 10 * time.Minute, 30 * time.Minute},
	"OnceboxDeadLettersGrowing warn":     {[]float64{0}, 10 * time.Minute, 5 * time.Minute},
	"OnceboxDeadLettersGrowing page":     {[]float64{20}, 10 * time.Minute, 5 * time.Minute},
	"OnceboxReconciliationsPending warn": {[]float64{0}, 0, 15 * time.Minute},
	"OnceboxReconciliationsPending page": {[]float64{50}, 0, 15 * time.Minute},
	"OnceboxProviderWindowOver warn":     {[]float64{0}, 15 * time.Minute, 0},
	"OnceboxLeasesLost warn":             {[]float64{3}, time.Hour, 0},
	"OnceboxWouldBlock warn":             {[]float64{0}, time.Hour, 0},
	"OnceboxOutboxBehind warn":           {[]float64{60}, 0, 5 * time.Minute},
	"OnceboxOutboxBehind page":           {[]float64{600}, 0, 0},
	"OnceboxSagasParked warn":            {[]float64{0}, 0, 10 * time.Minute},
	"OnceboxSagasParked page":            {[]float64{4 * 3600}, 0, 0},
	"OnceboxStoreDown page":              {[]float64{0}, 0, time.Minute},
	"OnceboxCleanupStopped warn":         {[]float64{3600}, 0, 15 * time.Minute},
	"OnceboxCleanupStopped page":         {[]float64{2 * 24 * 3600}, 0, time.Hour},
}

// seconds are those that an alert compares an age with.
func (t threshold) seconds() string { return span(time.Duration(t.Above[0]) * time.Second) }
