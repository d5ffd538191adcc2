package main

import "github.com/oncebox/oncebox/internal/roles"

// storeRoles is how internal packages take a store. -against replaces this file for a release without package roles.
type storeRoles = *roles.Store

var rolesOf = roles.Of
