# yaml-language-server: $schema=../../docs/oncebox.schema.json
#
# Facts that the program and the database cannot show. `make design` writes docs/example-design from both.

system: Payments
runs: several servers
second-try: refuse

actions:
  payments, asked-payments:
    money: the customer is charged twice
    compare:
      cents: another amount is another payment
    lease:
      2s: this demo kills its processes, and a short lease keeps the run short

  transfers:
    money: we pay twice, and get it back only if the receiver agrees
    compare:
      cents: another amount is another transfer
    lease:
      2s: a short lease keeps the demo short

# Columns that must be unique, for every writer.
once:
  invoice: order_id
