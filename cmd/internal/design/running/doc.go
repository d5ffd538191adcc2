// Package running reads design facts from the database: the settings that consumers report, sagas and clean-up.
package running
