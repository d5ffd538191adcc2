version: "2"
linters:
  default: standard
  enable:
    - bodyclose
    - containedctx
    - copyloopvar
    - errorlint
    - gocritic
    - misspell
    - nilerr
    - noctx
    - revive
    - rowserrcheck
    - sqlclosecheck
    - unconvert
  settings:
    staticcheck:
      # The defaults, without ST1005: our errors begin with the name of the field at fault.
      checks: [all, -ST1000, -ST1003, -ST1005, -ST1016, -ST1020, -ST1021, -ST1022]
  exclusions:
    presets: [std-error-handling] # Close, Fprint
    rules:
      - path: internal/deadline/ # a context is what it makes
        linters: [containedctx]
      - path: (_test\.go|^test/.*|^examples/.*) # processes and sockets that outlive a context
        linters: [noctx, errcheck]
      - path: cmd/internal/document/.*_test\.go # they spell out whole documents
        text: dot-imports
      - path: store/postgres/tx(_test)?\.go # hands rows to the caller
        linters: [sqlclosecheck]
formatters:
  enable: [gofmt]
