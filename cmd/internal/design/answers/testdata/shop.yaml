# What neither the program nor the database can say about our idempotency.

system: Shop
runs:
  several servers: two in each of two halls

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

  payments:
    money: the customer is charged twice
    compare:
      cents: another amount is another payment

  orders:
    money: the customer gets two invoices & pays both
    repeated-by: [double-click, client-retry]
    scope: customers choose these keys, and must never get each other's answers
    retention:
      7d: a bug shipped on Friday is found and mended by then
    answers: an order number, nothing personal

  reserve, release:
    data: stock & shelves differ until somebody counts

# Rows that may be there once, whoever writes them.
once:
  invoice: order_id
  reservation: [order_id, item]
