# A program that is not in Go: all that its design needs is said here.
system: Subscriptions
stack:
  language: Java
  framework: Spring
  database: MySQL
  broker: RabbitMQ
runs: several regions
second-try: refuse

actions:
  renew:
    does: charges each subscription on its day
    kind: job
    money: the customer is charged twice for a month
    repeated-by: [cron-overlap, redelivery]
    repeated-for: 3 days
    key:
      of: the subscription's id and the month
      by: derived
      example: sub-61/2026-07
    scope:
      tenant: two tenants may have the same subscription numbers
    compare:
      cents: another price is another charge
    ignore:
      attempted_at: differs with each try
    recovery:
      repeat within 23h: Stripe remembers keys for 24 hours
    timeout: 20s
    lease:
      30s: a charge takes 20 seconds at most, and 10 are to spare
    retention:
      5 weeks: the job may be started again for the last month
    answers:
      code: the provider's answer has a name and an address
    calls: stripe

  cancel:
    does: ends a subscription
    kind: request
    nothing: a subscription that has ended stays so
    repeated-by: double-click
    key: header Idempotency-Key
    protected-by: the row says already that it has ended
    recovery: roll back

once:
  charge: [subscription_id, month]
