# yaml-language-server: $schema=../../docs/oncebox.schema.json
#
# Facts that the program and the database cannot show. `make design` writes docs/example-design from both.

system: Payments
runs: several servers
second-try: refuse

actions:
  payments:
    does: charges a saved card for an order
    money: the customer is charged twice
    compare:
      cents: another amount is another payment
      currency: another currency is another amount
      customer: another customer must not pay for this order
      payment_method: Stripe refuses a known key with another card
    lease:
      2s: this demo kills its processes, and a short lease keeps the run short

# Columns that must be unique, for every writer.
once:
  invoice: order_id
