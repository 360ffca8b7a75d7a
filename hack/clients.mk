# The checks of the Python, Node and Java clients, and their tools. Without a conda client, pip installs the same versions.

RUFF   := bin/ruff
MYPY   := bin/mypy
PIP    := bin/pip
ESLINT := bin/node-tools/node_modules/.bin/eslint

PYTHON_LIBRARIES := bin/python-libraries/installed

# python_tool installs the target. Its arguments are the package and the version.
python_tool = hack/tool.sh $(@F) $(1)=$(2) sh -c 'python3 -m venv "$${GOBIN%/bin}" && "$$GOBIN/pip" install --quiet $(1)==$(2)'

## Clients

.PHONY: lint-clients
lint-clients: $(RUFF) $(MYPY) $(ESLINT) $(PYTHON_LIBRARIES) ## Lint and type-check the Python, Node and Java code.
	hack/lint-clients.sh

test-tools: test-tools-pip test-tools-libraries

test-weekly: example-runtimes

.PHONY: example-runtimes
example-runtimes: ## Install Ruby, PHP, the .NET SDK and Java 21 into bin/, for the weekly tests of the clients.
	@hack/example-runtimes.sh

# pg and Express are installed together with ESLint.
.PHONY: test-tools-libraries
test-tools-libraries:
	@$(MAKE) -s $(PYTHON_LIBRARIES) || echo "test-tools: could not install Django, FastAPI and freezegun, so their tests cannot run" >&2
	@$(MAKE) -s $(ESLINT) || echo "test-tools: could not install pg and Express, so their tests cannot run" >&2

.PHONY: test-tools-pip
test-tools-pip:
	@$(MAKE) -s $(PIP) || echo "test-tools: could not install $(PIP), so the Python package is not tested" >&2

$(RUFF): hack/clients.mk
	$(call python_tool,ruff,0.16.9)

$(MYPY): hack/clients.mk
	$(call python_tool,mypy,2.3.0)

# A pip that builds the Python package without an index.
$(PIP): hack/clients.mk
	$(call python_tool,setuptools,80.9.0)

$(PYTHON_LIBRARIES): hack/python-libraries.sh
	hack/python-libraries.sh && touch $@

$(ESLINT): hack/tools/node/package.json hack/tools/node/package-lock.json
	mkdir -p bin/node-tools && cp $^ bin/node-tools/
	. hack/runtimes.sh && npm ci --prefix bin/node-tools --ignore-scripts --no-audit --no-fund && touch $@
