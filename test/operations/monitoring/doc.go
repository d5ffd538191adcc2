// Package monitoring reads the dashboard of docs/monitoring. Its tests fill a real Prometheus with
// what oncebox tells, break it, and see that each panel has data and each alert fires.
package monitoring
