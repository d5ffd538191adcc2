// Package mongodb has tests that run a service and the command for operators on MongoDB, as their users would.
package mongodb
