// Package statement parses the exports of payment providers and banks into rows with a key or references and a payment
// state. It does not depend on records.
//
// [Read] detects the format from the content, and streams one row at a time. Files of one format may be concatenated.
// An unknown status is [payments.Unclear], never [payments.Done].
// An amount that can be read in two ways is an [payments.Obstacle], never a
// guess. Errors give a line and a fix, but never quote a row, since rows contain keys.
//
// text.go handles encodings and lines, and table.go and json.go the containers. number.go and amount.go read
// amounts. Each family of formats has its own file.
package statement
