system: [Shop]
runs: several severs
second-try: retry
regions: two
actions:
  billing:
    mony: one payment has two invoices
    ttl: 7d
    repeated-by: [double-clik, browsers]
    repeated-by: redelivery
    retention: 30
    lease: 5 parsecs
    recovery: just retry
    scope: global
  payments, billing:
    money: the customer: pays twice
    data: stock differs
    key:
      bye: client
	  lease: 30s
    answers:
      full: nothing personal
      code: a number
  orders: takes orders
  <<: {}
once: order_id
