# Strict where a mistake costs something; taste is left to review.
version: "2"

linters:
  default: none
  enable:
  - asciicheck
  - bidichk
  - bodyclose
  - contextcheck
  - copyloopvar
  - depguard
  - dupword
  - durationcheck
  - errcheck
  - errchkjson
  - errname
  - errorlint
  - exhaustive
  - fatcontext
  - forbidigo
  - gocheckcompilerdirectives
  - gocritic
  - gocyclo
  - gosec
  - govet
  - importas
  - ineffassign
  - intrange
  - loggercheck
  - makezero
  - mirror
  - misspell
  - modernize
  - nakedret
  - nilerr
  - nilnesserr
  - noctx
  - nolintlint
  - nosprintfhostport
  - predeclared
  - reassign
  - revive
  - staticcheck
  - testableexamples
  - thelper
  - unconvert
  - unparam
  - unused
  - usestdlibvars
  - usetesting
  - wastedassign
  settings:
    depguard:
      # Who may import whom: api <- internal/protocol <- {controllers, lock} <- {main, cmd}, and api <- fence.
      # In internal: request <- lockclaim <- protocol <- workload <- diagnosis.
      rules:
        api:
          files: ["${config-path}/api/**", "!$test"]
          list-mode: strict
          allow:
          - $gostd
          - k8s.io/apimachinery
        request:
          files: ["${config-path}/internal/request/**", "!$test"]
          list-mode: strict
          allow:
          - $gostd
          - k8s.io/apimachinery
          - github.com/distlock-dev/distlock/api
          - github.com/distlock-dev/distlock/internal/grammar
        lockclaim:
          files: ["${config-path}/internal/lockclaim/**", "!$test"]
          list-mode: strict
          allow:
          - $gostd
          - k8s.io/apimachinery
          - github.com/distlock-dev/distlock/api
          - github.com/distlock-dev/distlock/internal/request
        protocol:
          files: ["${config-path}/internal/protocol/**", "!$test"]
          list-mode: strict
          allow:
          - $gostd
          - k8s.io/apimachinery/pkg/api/equality
          - k8s.io/apimachinery/pkg/apis/meta/v1
          - k8s.io/apimachinery/pkg/types
          - github.com/distlock-dev/distlock/api
          - github.com/distlock-dev/distlock/internal/grammar
          - github.com/distlock-dev/distlock/internal/lockclaim
          - github.com/distlock-dev/distlock/internal/printable
          - github.com/distlock-dev/distlock/internal/request
        workload:
          files: ["${config-path}/internal/workload/**", "!$test"]
          list-mode: strict
          allow:
          - $gostd
          - k8s.io/api/
          - k8s.io/apimachinery
          - k8s.io/utils/ptr
          - github.com/distlock-dev/distlock/api
          - github.com/distlock-dev/distlock/internal/grammar
          - github.com/distlock-dev/distlock/internal/lockclaim
          - github.com/distlock-dev/distlock/internal/protocol
          - github.com/distlock-dev/distlock/internal/request
        protocol-is-pure:
          files:
          - "${config-path}/internal/request/**"
          - "${config-path}/internal/lockclaim/**"
          - "${config-path}/internal/protocol/**"
          - "${config-path}/internal/workload/**"
          - "!$test"
          deny:
          - {pkg: context, desc: "values in, values out"}
          - {pkg: io, desc: "the protocol does no IO"}
          - {pkg: log, desc: "the protocol logs nothing"}
          - {pkg: math/rand, desc: "the protocol is deterministic"}
          - {pkg: net, desc: "the protocol does no IO"}
          - {pkg: os, desc: "the protocol does no IO"}
          - {pkg: sync, desc: "the protocol shares nothing"}
        diagnosis-only-explains:
          files:
          - "${config-path}/controllers/**"
          - "${config-path}/lock/**"
          - "!$test"
          # These packages only report.
          - "!${config-path}/controllers/internal/events/**"
          - "!${config-path}/controllers/internal/history/**"
          - "!${config-path}/controllers/internal/metrics/**"
          - "!${config-path}/controllers/internal/report/**"
          # These files also word a message, or pass an explanation on.
          - "!${config-path}/controllers/internal/reconciler/blocker.go"
          - "!${config-path}/controllers/internal/reconciler/claim_reservation.go"
          - "!${config-path}/controllers/internal/reconciler/claim_waiting.go"
          - "!${config-path}/controllers/internal/reconciler/giveup.go"
          - "!${config-path}/controllers/internal/reconciler/hub.go"
          - "!${config-path}/controllers/internal/reconciler/lock.go"
          - "!${config-path}/controllers/internal/reconciler/missing.go"
          - "!${config-path}/controllers/internal/reconciler/multilock.go"
          - "!${config-path}/controllers/internal/reconciler/perkey.go"
          - "!${config-path}/controllers/internal/reconciler/problems.go"
          - "!${config-path}/controllers/internal/reconciler/reconciler.go"
          - "!${config-path}/controllers/internal/reconciler/terminating.go"
          - "!${config-path}/controllers/internal/reconciler/waitreason.go"
          deny:
          - {pkg: github.com/distlock-dev/distlock/internal/diagnosis, desc: "no decision depends on an explanation: put the fact in lockclaim, protocol or workload"}
        controllers:
          files: ["${config-path}/controllers/**"]
          deny:
          - {pkg: github.com/distlock-dev/distlock/lock, desc: "controllers and lock are two sides of one protocol and share only it"}
        lock:
          files: ["${config-path}/lock/**", "!$test"]
          deny:
          - {pkg: github.com/distlock-dev/distlock/controllers, desc: "controllers and lock are two sides of one protocol and share only it"}
        internal-is-below-lock:
          files: ["${config-path}/internal/**", "!${config-path}/internal/testing/**", "!$test"]
          deny:
          - {pkg: github.com/distlock-dev/distlock/lock, desc: "what builds on lock belongs to the plugin"}
        gate:
          files: ["${config-path}/internal/gate/**"]
          deny:
          - {pkg: github.com/distlock-dev/distlock/controllers, desc: "the gate knows the policies, and nothing of locks"}
          - {pkg: github.com/distlock-dev/distlock/internal/protocol, desc: "the gate knows the policies, and nothing of locks"}
        lock-needs-little:
          files: ["${config-path}/lock/**", "!$test"]
          deny:
          - {pkg: sigs.k8s.io/controller-runtime, desc: "the client helper needs client-go only"}
          - {pkg: github.com/distlock-dev/distlock/internal/workload, desc: "the client knows nothing of Jobs and pods"}
          - {pkg: k8s.io/api/, desc: "the client knows nothing of Jobs and pods"}
        fence:
          files: ["${base-path}/fence/**", "!$test"] # the folder here, not every one of that name
          list-mode: strict
          allow:
          - $gostd
          - k8s.io/apimachinery
          - k8s.io/client-go
          - github.com/distlock-dev/distlock/api
        commands-are-leaves:
          files: ["$all"]
          list-mode: lax
          allow:
          - github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal
          - github.com/distlock-dev/distlock/cmd/kubectl-distlock/plugintest
          deny:
          - {pkg: github.com/distlock-dev/distlock/cmd, desc: "nothing imports a command"}
          - {pkg: github.com/distlock-dev/distlock/hack, desc: "nothing imports a tool"}
        subcommands-are-leaves:
          files:
          - "${config-path}/cmd/kubectl-distlock/internal/**"
          - "!${config-path}/cmd/kubectl-distlock/internal/cmd/root.go"
          deny:
          - {pkg: github.com/distlock-dev/distlock/cmd/kubectl-distlock/internal/cmd, desc: "only the root command imports a subcommand: move what they share to a package such as cli"}
        product:
          files: ["!$test", "!${config-path}/test/**", "!${config-path}/hack/**", "!${config-path}/internal/testing/**"]
          deny:
          - {pkg: github.com/distlock-dev/distlock/internal/testing, desc: "only tests and hack/ import the test framework"}
          - {pkg: testing, desc: "only tests import testing"}
        standard-machinery:
          files: ["$all"]
          deny:
          - {pkg: github.com/pkg/errors, desc: "use errors and fmt"}
          - {pkg: github.com/stretchr/testify, desc: "the tests use the standard library"}
          - {pkg: k8s.io/utils/pointer, desc: "use k8s.io/utils/ptr"}
          - {pkg: math/rand$, desc: "use math/rand/v2"}
    errcheck:
      check-type-assertions: false
    exhaustive:
      default-signifies-exhaustive: true
    forbidigo:
      analyze-types: true
      forbid:
      - pattern: ^time\.Sleep$
        msg: "nothing sleeps: wait for what you wait for (a watch, a channel, k8s.io/apimachinery/pkg/util/wait)"
      - pattern: ^synctest\.Test$
        msg: "use virtualtime.Run, which works with the race detector"
      - pattern: ^print(ln)?$
      # The exclusions below say where the next three apply.
      - pattern: ^v1alpha1\.GrantedCondition$
        msg: "ask package lockclaim about a claim's condition"
      - pattern: ^(v1alpha1\.LockClaim\.Annotations|.*\.GetAnnotations)$
        msg: "the protocol gets annotations as values, from package request or lockclaim"
      - pattern: ^(strings\.(Contains|Cut|Index|LastIndex|Split)\w*|regexp\.MustCompile)$
        msg: "compare a typed cause instead of searching a message"
    gocritic:
      enabled-tags: [diagnostic, performance, style]
      disabled-checks:
      - emptyStringTest # taste
      - hugeParam # values in, values out
      - paramTypeCombine # taste
      - rangeValCopy # the same
      - uncheckedInlineErr # takes client.IgnoreNotFound(err) != nil for a mistake
      - unnamedResult # taste
      - whyNoLint # nolintlint
    gocyclo:
      min-complexity: 20
    gosec:
      excludes:
      - G104 # errcheck
      - G122 # only our own folders are walked
      - G204 # starting programs is what hack/ and the plugin do
      - G301 # folders are readable
      - G302 # the same for files
      - G304 # file names come from the developer
      - G306
      - G404 # nothing secret comes from chance
      - G702 # as G204
      - G703 # as G304
    govet:
      enable-all: true
      disable:
      - fieldalignment # order tells a reader more
      - shadow # err, in if statements
    importas:
      no-unaliased: true
      alias:
      - {pkg: "k8s.io/api/(admissionregistration|authentication|authorization|batch|coordination|core|events|rbac)/v1", alias: "${1}v1"}
      - {pkg: k8s.io/apimachinery/pkg/apis/meta/v1, alias: metav1}
      - {pkg: k8s.io/apimachinery/pkg/api/errors, alias: apierrors}
      - {pkg: k8s.io/apimachinery/pkg/util/runtime, alias: utilruntime}
      - {pkg: k8s.io/client-go/kubernetes/scheme, alias: clientgoscheme}
      - {pkg: sigs.k8s.io/controller-runtime, alias: ctrl}
    modernize:
      disable:
      - newexpr # ptr.To is what the Kubernetes world writes
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
      - name: blank-imports
      - name: context-as-argument
      - name: context-keys-type
      - name: dot-imports
      - name: early-return
      - name: empty-block
      - name: error-naming
      - name: error-return
      - name: error-strings
      - name: exported
        arguments: [checkPrivateReceivers, disableStutteringCheck]
      - name: import-shadowing
        disabled: true
      - name: increment-decrement
      - name: indent-error-flow
      - name: package-comments
      - name: range
      - name: receiver-naming
      - name: redefines-builtin-id
      - name: superfluous-else
      - name: time-naming
      - name: unexported-return
      - name: unreachable-code
      - name: unused-parameter
      - name: use-any
      - name: var-declaration
      - name: var-naming
        arguments: [[], [], [{skip-package-name-checks: true}]]
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1008]
    thelper:
      test: {begin: false, first: false}
      benchmark: {begin: false, first: false}
      fuzz: {begin: false, first: false}
      tb: {begin: false, first: false}
    usetesting:
      context-background: true
      context-todo: true
      os-chdir: true
      os-mkdir-temp: true
      os-setenv: true
      os-create-temp: true
  exclusions:
    generated: strict
    rules:
    # A test is a story; it may be long, and its inputs are its own.
    - path: _test\.go$
      linters: [errchkjson, gocyclo, gosec, noctx, unparam]
    - path: _test\.go$
      linters: [revive]
      text: "exported:|unused-parameter:"
    - path: _test\.go$
      linters: [modernize]
      text: "stringsbuilder:"
    # Each of these forbidigo patterns protects one part of the tree.
    - path: _test\.go$
      linters: [forbidigo]
      text: "ask package lockclaim|gets annotations as values|compare a typed cause"
    - path: (^|/)internal/lockclaim/
      linters: [forbidigo]
      text: "ask package lockclaim"
    - path-except: (^|/)internal/protocol/
      linters: [forbidigo]
      text: "gets annotations as values"
    - path-except: (^|/)internal/(diagnosis|history|metrics|report)/
      linters: [forbidigo]
      text: "compare a typed cause"

formatters:
  enable:
  - gofmt
  - goimports
  settings:
    goimports:
      local-prefixes: [github.com/distlock-dev/distlock]
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
