# What users must change in programs of the last release. Each entry replaces a text in all of that release's programs and pages:
#
#   - break: Settings.Old   # as the changelog names it under Unreleased, between backquotes
#     old: c.Old = true
#     new: c.New = 1
- break: Reading
  old: s.Configure(func(c *oncebox.Settings) { c.Reading = oncebox.Strict })
  new: ""
