# Per-file rules. test/archtest checks package layers and transitive imports.
version: "2"

run:
  timeout: 15m
  build-tags:
    - e2e
    - month
    - spark
    - stats

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - asasalint
    - bodyclose
    - containedctx
    - contextcheck
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errname
    - errorlint
    - exhaustive
    - forbidigo
    - funlen
    - gochecknoglobals
    - gochecknoinits
    - godot
    - godox
    - govet
    - ineffassign
    - lll
    - makezero
    - misspell
    - modernize
    - nilerr
    - noctx
    - nolintlint
    - predeclared
    - reassign
    - revive
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign

  settings:
    depguard:
      rules:
        everywhere:
          list-mode: lax
          deny:
            - pkg: io/ioutil
              desc: deprecated; use io and os
            - pkg: github.com/pkg/errors
              desc: wrap with %w
            - pkg: github.com/sirupsen/logrus
              desc: the only logger is hclog, passed in
            - pkg: github.com/stretchr/testify
              desc: got and want, compared with go-cmp
            - pkg: github.com/boltdb/bolt
              desc: unmaintained; go.etcd.io/bbolt
        code:
          files:
            - $all
            - "!$test"
          list-mode: lax
          deny:
            - pkg: log$
              desc: the only logger is hclog, passed in
            - pkg: log/slog
              desc: the only logger is hclog, passed in
        tested:
          files:
            - $all
            - "!$test"
            - "!**/cmd/internal/cli/clitest/*.go"
            - "!**/test/e2e/*.go"
            - "!**/test/e2e/browser/*.go"
            - "!**/test/testcluster/*.go"
            - "!**/test/support/testca/*.go"
            - "!**/test/support/testcgroup/*.go"
            - "!**/test/support/enumtest/*.go"
            - "!**/test/support/openapitest/*.go"
            - "!**/test/support/hungfile/*.go"
            - "!**/test/support/leaktest/*.go"
            - "!**/test/support/powercut/*.go"
            - "!**/test/support/testhost/*.go"
            - "!**/test/support/testidp/*.go"
            - "!**/test/support/testport/*.go"
            - "!**/test/support/teststate/*.go"
            - "!**/test/support/testtier/*.go"
            - "!**/test/support/sparktest/*.go"
          list-mode: lax
          deny:
            - pkg: testing
              desc: only _test files and the test helper packages may import testing
        fsm:
          files:
            - "**/fsm/*.go"
            - "**/fsm/codec/*.go"
            - "!$test"
          list-mode: lax
          deny:
            - pkg: time
              desc: replicas would differ; time enters in the command
            - pkg: math/rand
              desc: replicas would differ; choices enter in the command
            - pkg: crypto/rand
              desc: replicas would differ; ids enter in the command
            - pkg: os
              desc: the FSM must not do I/O
            - pkg: net
              desc: the FSM must not do I/O
            - pkg: log
              desc: apply returns changes; the daemon logs
            - pkg: github.com/hashicorp/go-hclog
              desc: apply returns changes; the daemon logs
            - pkg: google.golang.org/grpc
              desc: the FSM must not depend on gRPC
            - pkg: github.com/hearthd/hearth/proto/cluster
              desc: the log may not change when the wire does
        scheduler:
          files:
            - "**/scheduler/*.go"
            - "!$test"
          list-mode: lax
          deny:
            - pkg: time
              desc: the same view gives the same plan; the view carries flags, never times
            - pkg: math/rand
              desc: the same view gives the same plan
            - pkg: crypto/rand
              desc: the same view gives the same plan
            - pkg: os
              desc: the scheduler must not do I/O
            - pkg: net
              desc: the scheduler must not do I/O
            - pkg: sync
              desc: one goroutine, no shared state
            - pkg: github.com/hearthd/hearth/fsm
              desc: it declares the view it needs
        raft:
          files:
            - "!**/raftnode/**"
          list-mode: lax
          deny:
            - pkg: github.com/hashicorp/raft
              desc: only raftnode; its futures and quirks stay behind typed calls
        gossip:
          files:
            - "!**/gossip/*.go"
          list-mode: lax
          deny:
            - pkg: github.com/hashicorp/serf
              desc: only gossip; tags are typed at the edge
            - pkg: github.com/hashicorp/memberlist
              desc: only gossip; tags are typed at the edge
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*net.TCPConn).Close
        - (*net.UnixConn).Close
        - (*net.UDPConn).Close
        - (*os.File).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - (io.ReadCloser).Close
    errorlint:
      errorf: true
    exhaustive:
      default-signifies-exhaustive: true
      check:
        - switch
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until|After|NewTimer|NewTicker|Sleep|Tick)$
          msg: fsm and scheduler read no clock; time enters in the command or the view
        - pattern: ^rand\..*$
          pkg: ^(math/rand|math/rand/v2|crypto/rand)$
          msg: fsm and scheduler use no randomness; choices enter in the command
        - pattern: ^os\.Getenv$|^os\.LookupEnv$
          msg: settings come through config
        - pattern: ^os\.Exit$
          msg: only cmd exits the process; return an error
        - pattern: ^log\.(Fatal|Panic).*$
          msg: only cmd ends the process; return an error
        - pattern: ^fmt\.Print(f|ln)?$
          msg: write to the stream that was handed in
    funlen:
      lines: 100
      statements: -1
      ignore-comments: true
    godox:
      keywords:
        - TODO
        - FIXME
        - XXX
        - HACK
    govet:
      enable:
        - nilness
        - unusedwrite
    lll:
      line-length: 160
    modernize:
      disable:
        # errors.As is equally readable and more familiar.
        - errorsastype
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      severity: error
      rules:
        - name: exported
          arguments:
            - disableStutteringCheck
        - name: package-comments
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: increment-decrement
        - name: indent-error-flow
        # For product code. Tests have the wider limit of lll.
        - name: line-length-limit
          arguments: [120]
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
        - name: waitgroup-by-value
    staticcheck:
      checks:
        - all
        # revive and archtest check package comments.
        - -ST1000
        # A long condition is sometimes clearer than its negation.
        - -QF1001
        # Embedded selectors say where a field comes from.
        - -QF1008

  exclusions:
    generated: lax
    warn-unused: false
    rules:
      # Relaxed rules for tests and the end-to-end harness.
      - path: _test\.go$|^test/e2e/(browser/)?[^/]+\.go$
        linters:
          - contextcheck
          - containedctx
          - errcheck
          - funlen
          - gochecknoglobals
          - noctx
      - path: _test\.go$
        linters: [revive]
        text: exported|unexported-return
      - path: _test\.go$
        linters: [exhaustive]
      - path: _test\.go$|^test/
        linters: [revive]
        text: line-length-limit
      # Scope of the forbidigo rules.
      - path-except: (^|/)(fsm|scheduler)/
        linters: [forbidigo]
        text: fsm and scheduler (read no clock|use no randomness)
      - path: (^|/)(fsm|scheduler)/.*_test\.go$
        linters: [forbidigo]
        text: fsm and scheduler (read no clock|use no randomness)
      - path: ^(cmd|deploy/dist|test/bench/hearth-bench|test/repeat|test/support/skips)/
        linters: [forbidigo]
        text: only cmd
      # Example functions print their expected output.
      - path: (^|/)example_test\.go$
        linters: [forbidigo]
        text: write to the stream
      # A test binary that runs as the program must exit with its code.
      - path: _test\.go$
        linters: [forbidigo]
        text: only cmd exits|settings come through
      # Archtest lets only tests import test/testcluster.
      - path: ^(cmd|deploy/dist|test/bench/hearth-bench|test/e2e|test/testcluster|test/support/testtier)/
        linters: [forbidigo]
        text: settings come through
