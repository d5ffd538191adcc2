// Package service tests package oncebox, the whole service, on real servers.
package service
