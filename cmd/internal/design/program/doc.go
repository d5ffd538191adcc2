// Package program reads Go source to find the operations that can be repeated, and their protection.
package program
