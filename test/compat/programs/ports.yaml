# What users must change in programs of the last release. Each entry replaces a text in all of that release's programs and pages:
#
#   - break: Settings.Old   # as the changelog names it under Unreleased, between backquotes
#     old: c.Old = true
#     new: c.New = 1
- break: Reading
  old: s.Configure(func(c *oncebox.Settings) { c.Reading = oncebox.Strict })
  new: ""
- break: Guard
  old: "Credentials: client.Options().Credentials})\n\treturn a.deploy("
  new: "Credentials: client.Options().Credentials}, dynamodb.Guard)\n\treturn a.deploy("
- break: Fingerprint
  old: "\treturn oncebox.AddSaga(s, saga.Definition[Order]{\n"
  new: |
    return oncebox.AddSaga(s, saga.Definition[Order]{
    Fingerprint: dedup.Schema{Fields: []dedup.Field{{Name: "Item"}, {Name: "City"}, {Name: "Pieces"}, {Name: "Cents"}}},
