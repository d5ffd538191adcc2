// Package endpoints tests transactional HTTP endpoints on pgx, on database/sql and on MongoDB, also from processes that
// are killed.
package endpoints
