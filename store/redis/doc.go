// Package redis is for programs whose database is Redis or Valkey. It needs Redis 7.0 or later, as one server, a primary
// under Sentinel, or a cluster. It runs leased consumers with provider keys, the HTTP guard and jobs, and keeps their
// answers and dead letters. It has no transaction that a handler could write in, so transactional consumers,
// consumer.Settle, webhooks, the outbox and sagas are refused.
//
// A failover can lose a claim, and its effect is then repeated. [Config].Keeps says what is done about that, and has no default.
// Servers that evict keys are refused.
//
// The manual is docs/redis.md. This is a module of its own, so that only its users download the client.
package redis
