package main

import "time"

// These are the ways in which deployments tag a type. All have the fields ID, Account and Cents. N only makes a Go type of
// its own for each type of message.
type (
	usual[N any] struct {
		ID      string `json:"id" once:"key"`
		Account string `json:"account" once:"order"`
		Cents   int64  `json:"total_cents" once:"same"`
	}
	moreSame[N any] struct {
		ID      string `json:"id" once:"key"`
		Ref     string `json:"ref" once:"same"`
		Account string `json:"account" once:"order"`
		Cents   int64  `json:"total_cents" once:"same"`
	}
	keyByRef[N any] struct {
		ID      string `json:"id"`
		Ref     string `json:"ref" once:"key"`
		Account string `json:"account" once:"order"`
		Cents   int64  `json:"total_cents" once:"same"`
	}
	orderByOwner[N any] struct {
		ID      string `json:"id" once:"key"`
		Account string `json:"account"`
		Owner   string `json:"owner" once:"order"`
		Cents   int64  `json:"total_cents" once:"same"`
	}
	unordered[N any] struct {
		ID      string `json:"id" once:"key"`
		Account string `json:"account"`
		Cents   int64  `json:"total_cents" once:"same"`
	}
	versionBySeq struct {
		ID      string `json:"id" once:"key"`
		Account string `json:"account" once:"order"`
		Cents   int64  `json:"total_cents" once:"same"`
		Seq     int64  `json:"seq" once:"version"`
	}
	versionByTime struct {
		ID      string    `json:"id" once:"key"`
		Account string    `json:"account" once:"order"`
		Cents   int64     `json:"total_cents" once:"same"`
		At      time.Time `json:"at" once:"version"`
	}
	namedEntity struct {
		ID      string `json:"id" once:"key"`
		Account string `json:"account" once:"order"`
		Cents   int64  `json:"total_cents" once:"same"`
		Seq     int64  `json:"seq" once:"version=account"`
	}
	keyIsEntity struct {
		ID      string `json:"id"`
		Account string `json:"account" once:"key,order,nofingerprint"`
		Cents   int64  `json:"total_cents"`
		Seq     int64  `json:"seq" once:"version"`
	}
)

// The values of N.
type (
	first  struct{}
	second struct{}
	third  struct{}
)
