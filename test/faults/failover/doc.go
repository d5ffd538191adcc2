// Package failover tries what happens between servers: a replica that takes over, a pooler that
// holds connections meanwhile, a primary that freezes. Each test starts the servers that it breaks.
package failover
