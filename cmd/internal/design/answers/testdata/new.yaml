# yaml-language-server: $schema=https://raw.githubusercontent.com/oncebox/oncebox/main/docs/oncebox.schema.json
#
# What happens if something runs twice? Here is what neither the program nor the database can say about that.
# `oncebox design` writes the design document from all three, for reviewers, auditors and the next colleague.
# Please review changes like code: `oncebox design --check` fails when the three disagree.

system: Shop

actions:
  charge:
    money: the customer pays twice

  refund:

# Not answered. What stands here is assumed instead.
#   runs: several servers

# Not asked yet. Until then this is assumed.
#   actions.charge.recovery: open, for example `ask`
#   second-try: refuse
