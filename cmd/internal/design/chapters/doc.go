// Package chapters writes a system's design document for its reviewers, with a section for each topic. Statements are
// built from facts, and cite their sources.
package chapters
