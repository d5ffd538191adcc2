// Package files generates files from a plan: the protection of each action, tests, alerts, clean-up and tables.
package files
