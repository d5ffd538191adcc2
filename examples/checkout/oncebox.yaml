# yaml-language-server: $schema=../../docs/oncebox.schema.json
#
# Facts that the program and the database cannot show. `make design` writes docs/example-design from both.

system: Checkout
stack:
  broker: NATS
runs: several servers
second-try: refuse

actions:
  checkout:
    money: the customer gets two parcels, and pays for both
    repeated-by: [double-click, client-retry]
    compare:
      nothing: we assign the order numbers, so two orders never share one

  till:
    money: the customer is charged twice
    compare:
      nothing: the saga uses a separate key for each step
    lease:
      2s: this demo kills its processes, and a short lease keeps the run short

  stock:
    data: the recorded stock is wrong until the next stocktaking

  clearing, answers:
    nothing: no saga step is waiting for the duplicate

  stripe:
    nothing: the consumer clearing recognises the second event

# Columns that must be unique, for every writer.
once:
  confirmed: order_id
  reservation: order_id
