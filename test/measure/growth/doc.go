// Package growth checks that no statement of the Postgres store reads in proportion to a table, unless that is its job.
//
// A scene calls the store on nearly empty tables, so that the server caches its plans. Then each table gets 100,000 rows,
// and the scene runs three more times: warm, on the same connections; fresh, on new ones; and after ANALYZE. The server's
// auto_explain says how many rows each statement has read.
//
// Statements are found in the store's source, and tables in its schema. The test names a new statement that the scene
// does not reach (scene_test.go), and a new table that gets no rows (rows_test.go). Those that may read many rows are
// listed in growth_test.go. `make bench/growth` prints all figures.
//
// plans_test.go checks that the statements of a message and its event are not planned at each call. open_test.go measures
// the poll of a stream that has been read far past an open transaction.
package growth
