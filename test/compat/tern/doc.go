// Package tern checks the migrations against tern, with which earlier releases migrate, and programs may load migrations.FS.
package tern
