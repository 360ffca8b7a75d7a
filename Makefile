# DistLock needs Go, git and make to be built, tested and tried; everything else is built from pinned modules into
# bin/, and the control plane is downloaded or built once (internal/testing/assets). `make help` lists the targets.

MODULE  := github.com/distlock-dev/distlock
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
IMAGE   ?= ghcr.io/distlock-dev/distlock:$(VERSION)

# As the control plane is built, so that what is in both is compiled once.
export CGO_ENABLED ?= 0
export GOFLAGS     ?= -trimpath

CONTROLLER_GEN := bin/controller-gen
GOLANGCI_LINT  := bin/golangci-lint
GOVULNCHECK    := bin/govulncheck
ACTIONLINT     := bin/actionlint
GORELEASER     := bin/goreleaser
HELM           := bin/helm

# generated is what `generate` and `manifests` write, and `verify` compares.
generated := 'api/*/zz_generated.*.go' config/crd/bases config/rbac/role.yaml config/older/policy/webhook.yaml dist charts/distlock/files charts/distlock/templates/generated

# control_plane is the folder of a control plane of KUBERNETES, such as 1.32; by default the newest.
control_plane = go run ./hack/assets $(if $(KUBERNETES),-kubernetes $(KUBERNETES))

.DEFAULT_GOAL := help

.PHONY: help
help: ## List the targets.
	@awk 'BEGIN { FS = ":.*## " } \
		/^## / { printf "\n%s\n", substr($$0, 4) } \
		/^[a-z-]+:.*## / { printf "  %-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

## Use

.PHONY: demo
demo: ## Watch the main job on a local control plane, a crash of the controller included. KUBERNETES=1.32 is an older one.
	@KUBEBUILDER_ASSETS=$$($(control_plane)) && export KUBEBUILDER_ASSETS && go run ./hack/demo

.PHONY: demo-fleet
demo-fleet: ## Watch the same CronJob in two clusters run once for each tick, while the cluster with their lock is cut off, and after one has died.
	@KUBEBUILDER_ASSETS=$$($(control_plane)) && export KUBEBUILDER_ASSETS && go run ./hack/demo fleet

.PHONY: up
up: ## Start a local control plane with CRDs, RBAC and policies; prints its kubeconfig. KUBERNETES=1.32 is an older one.
	@go build -o bin/hack-local ./hack/local
	@KUBEBUILDER_ASSETS=$$($(control_plane)) && export KUBEBUILDER_ASSETS && bin/hack-local up

.PHONY: down
down: ## Stop the local control plane and remove it.
	@go build -o bin/hack-local ./hack/local
	@bin/hack-local down

.PHONY: build
build: plugin ## Build the controller and the kubectl plugin into bin/.
	CGO_ENABLED=0 go build -trimpath -ldflags '-s -w -X main.version=$(VERSION)' -o bin/manager .

.PHONY: plugin
plugin: ## Build the kubectl plugin into bin/kubectl-distlock.
	CGO_ENABLED=0 go build -trimpath -ldflags '-s -w -X main.version=$(VERSION)' -o bin/kubectl-distlock ./cmd/kubectl-distlock

.PHONY: image
image: ## Build the container image IMAGE with Docker.
	docker build --build-arg VERSION=$(VERSION) -t $(IMAGE) .

.PHONY: install-yaml
install-yaml: ## Write dist: everything for `kubectl apply -f`, in one file. And write the same for the Helm chart.
	@hack/install-yaml.sh
	@go run ./hack/chart

## Develop

.PHONY: assets
assets: ## Get etcd, the API server, its controllers and kubectl, once; prints their folder.
	@$(control_plane)

.PHONY: generate
generate: $(CONTROLLER_GEN) ## Write the generated Go code.
	$(CONTROLLER_GEN) object:headerFile=hack/boilerplate.go.txt paths=./api/...

.PHONY: manifests
manifests: $(CONTROLLER_GEN) ## Write the CRDs and the controller's role from the markers in the code, and the webhook from the policies.
	$(CONTROLLER_GEN) crd paths=./api/... output:crd:dir=config/crd/bases
	$(CONTROLLER_GEN) rbac:roleName=distlock-manager-role paths=./controllers/... output:rbac:dir=config/rbac
	go run ./hack/webhook >config/older/policy/webhook.yaml

.PHONY: fmt
fmt: $(GOLANGCI_LINT) ## Format the code.
	$(GOLANGCI_LINT) fmt ./...

## Check

.PHONY: test
test: ## Run all tests, those on a real API server included. TEST_ARGS='-run Fault09 lock' is some, TEST_ARGS=-race looks for data races.
	@go build -o bin/hack-test ./hack/test
	@bin/hack-test $(TEST_ARGS)

.PHONY: compat
compat: ## Run what depends on Kubernetes' version on 1.32, 1.35 and the newest: the policies, and Jobs that take turns. KUBERNETES=1.32 is one.
	@go build -o bin/hack-test ./hack/test
	@for version in $(or $(KUBERNETES),1.32 1.35 ""); do \
		KUBEBUILDER_ASSETS=$$(go run ./hack/assets -kubernetes "$$version") && export KUBEBUILDER_ASSETS && \
			echo "compat: Kubernetes $${version:-of the newest version}" && bin/hack-test test/integration/policy test/integration/jobs || exit 1; \
	done

.PHONY: e2e
e2e: ## Run the end-to-end tests, with real containers: on kind, or as root on Debian. E2E_ARGS='-run NAME' is some of them.
	@cd test/e2e/containers && go vet ./... && go test ./guard && go test -count 1 -parallel 8 -timeout 1h -v . $(E2E_ARGS)

.PHONY: bench
bench: ## Measure DistLock and what could be used instead; an hour. BENCH_ARGS='-n 20 -only client,handover' is a quick look.
	@hack/rivals.sh || echo "bench: without what is missing" >&2
	@cd test/performance && go run . $(BENCH_ARGS)

.PHONY: soak
soak: ## Thirty minutes of killed leaders and failing requests, judged throughout. SOAK_ARGS=-soak.time=2m is shorter.
	@go test ./test/chaos/soak -count 1 -timeout 0 -v -soak.time=30m -soak.kill=1m -soak.calm=6m -soak.locks=20 -soak.cronjobs=200 $(SOAK_ARGS)

.PHONY: faults
faults: ## A minute in which everything fails, and whether what many processes saw of it has an order. FAULTS_ARGS='-faults.time=10m -faults.seed=7'.
	@hack/debian.sh bin/databases '/usr/lib/postgresql/*/bin/postgres' postgresql || echo "faults: without PostgreSQL, so NOTHING is checked" >&2
	@cd test/chaos/linearizability && go test . -count 1 -timeout 0 -v -run Everything $(FAULTS_ARGS)

.PHONY: lint
lint: $(GOLANGCI_LINT) $(ACTIONLINT) ## Lint, import directions included.
	$(ACTIONLINT)
	$(GOLANGCI_LINT) run --allow-parallel-runners ./...
	@for module in hack/revisions test/performance test/e2e/containers test/e2e/fence test/chaos/linearizability; do \
		echo "lint: $$module"; \
		(cd $$module && $(CURDIR)/$(GOLANGCI_LINT) run --allow-parallel-runners ./...) || exit 1; \
	done
	@cd examples && go vet ./... # they are to be read, and leave out what a linter wants

.PHONY: verify
verify: generate manifests install-yaml ## Fail when generated files or go.mod are not as the code says.
	@go mod tidy -diff
	@go mod verify
	@git diff --exit-code -- $(generated) || { echo "verify: the files above are generated and not up to date: commit them" >&2; exit 1; }
	@new=$$(git ls-files --others --exclude-standard -- $(generated)); \
		if [ -n "$$new" ]; then echo "verify: generated and not committed: $$new" >&2; exit 1; fi
	@echo "verify: generated files are up to date"

.PHONY: promtool
promtool: ## Get promtool, for the tests of the alerts, from Debian's package; into bin/.
	@hack/promtool.sh

.PHONY: databases
databases: ## Get PostgreSQL and MariaDB, for the tests of fences, from Debian's packages; into bin/databases.
	@hack/databases.sh

.PHONY: chromium
chromium: ## Get Chromium, for the tests of kubectl distlock ui, from Debian's packages; into bin/chromium.
	@command -v chromium || command -v chromium-browser || command -v google-chrome || \
		hack/debian.sh bin/chromium /usr/lib/chromium/chromium chromium fonts-dejavu-core

.PHONY: vuln
vuln: $(GOVULNCHECK) ## Report known vulnerabilities that the code reaches.
	$(GOVULNCHECK) ./...

.PHONY: tools
tools: $(CONTROLLER_GEN) $(GOLANGCI_LINT) $(GOVULNCHECK) $(ACTIONLINT) $(HELM) ## Build the pinned tools into bin/.

.PHONY: clean
clean: ## Remove bin/. The control plane stays cached.
	rm -rf bin

## Release

.PHONY: release-check
release-check: $(GORELEASER) $(HELM) ## Build into bin/release all that a release has, and publish nothing. VERSION=v1.2.3 looks for its notes, too.
	hack/release-notes.sh $(VERSION) >bin/release-notes.md
	$(GORELEASER) release --snapshot --clean $$(docker info >/dev/null 2>&1 || echo --skip=docker)

.PHONY: release
release: $(GORELEASER) $(HELM) ## Publish the tag that is checked out, as .github/workflows/release.yml does.
	hack/release-notes.sh $(VERSION) >bin/release-notes.md
	$(GORELEASER) release --clean --release-notes bin/release-notes.md

# The tools have modules of their own, so that their requirements do not become ours.
$(CONTROLLER_GEN): hack/tools/go.mod hack/tools/go.sum
	go build -modfile=hack/tools/go.mod -o $@ sigs.k8s.io/controller-tools/cmd/controller-gen

$(GOVULNCHECK): hack/tools/go.mod hack/tools/go.sum
	go build -modfile=hack/tools/go.mod -o $@ golang.org/x/vuln/cmd/govulncheck

$(ACTIONLINT): hack/tools/go.mod hack/tools/go.sum
	go build -modfile=hack/tools/go.mod -o $@ github.com/rhysd/actionlint/cmd/actionlint

$(HELM): hack/tools/helm/go.mod hack/tools/helm/go.sum
	go build -modfile=hack/tools/helm/go.mod -trimpath -ldflags '-s -w' -o $@ helm.sh/helm/v3/cmd/helm

$(GORELEASER): hack/tools/goreleaser/go.mod hack/tools/goreleaser/go.sum
	go build -modfile=hack/tools/goreleaser/go.mod -trimpath -ldflags '-s -w' -o $@ github.com/goreleaser/goreleaser/v2

$(GOLANGCI_LINT): hack/tools/golangci/go.mod hack/tools/golangci/go.sum
	go build -modfile=hack/tools/golangci/go.mod -trimpath -ldflags '-s -w' -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint
