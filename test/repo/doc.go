// Package repo tests the repository as a whole: which package may import which, that the manual is true to the code,
// and what a user has to download.
package repo
