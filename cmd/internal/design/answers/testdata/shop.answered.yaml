# What neither the program nor the database can say about our idempotency.

system: Shop

stack:
  broker: NATS

runs:
  several servers: two in each of two halls

second-try: wait

# If an action runs twice, what does it cost: money, data or patience?
# Keys, times and recovery paths are in the program; say why where it isn't plain.
actions:
  checkout:
    money: the customer gets two parcels and pays for both
    repeated-by: [double-click, client-retry]
    compare:                 # with one of these changed, it is another order
      item: another thing
      pieces: more or fewer of it
      cents: a price < or > the one shown must not be charged
      city: decides whether a courier goes there
    ignore:
      payment: the saga writes it down itself, after the charge
    retention: 30 days

  payments:
    money: the customer is charged twice
    scope: everyone
    compare:
      cents: another amount is another payment
    lease:
      30s: a call takes 20 at most

  orders:
    money: the customer gets two invoices & pays both
    repeated-by: [double-click, client-retry]
    key: header Idempotency-Key
    scope: customers choose these keys, and must never get each other's answers
    retention:
      7d: a bug shipped on Friday is found and mended by then
    answers: an order number, nothing personal

  reserve, release:
    data: stock & shelves differ until somebody counts
    repeated-by: redelivery

  POST /gifts:
    does: 'sends a voucher: #1 of "many"'

  a.service/v1.2.refund:
    does: pays back

  billing:
    money: one payment has two invoices

# Rows that may be there once, whoever writes them.
once:
  invoice: order_id
  reservation: [order_id, item]
  gift: [payment_id, kind]
