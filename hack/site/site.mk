# The manual's site. Mermaid is installed together with ESLint.

MKDOCS := bin/mkdocs

## Documentation

docs docs-serve: export PYTHONDONTWRITEBYTECODE = 1
# The theme warns about a version of MkDocs that it does not accept anyway.
docs docs-serve: export NO_MKDOCS_2_WARNING = 1

.PHONY: docs
docs: $(MKDOCS) $(ESLINT) ## Build the manual's site into bin/site.
	$(MKDOCS) build --strict --config-file hack/site/mkdocs.yml

.PHONY: docs-serve
docs-serve: $(MKDOCS) $(ESLINT) ## Show the site at http://127.0.0.1:8000.
	$(MKDOCS) serve --config-file hack/site/mkdocs.yml

lint-clients: $(MKDOCS)

test-tools-libraries: test-tools-site

.PHONY: test-tools-site
test-tools-site:
	@$(MAKE) -s $(MKDOCS) || echo "test-tools: could not install $(MKDOCS), so the site is not tested" >&2

$(MKDOCS): hack/site/site.mk
	$(call python_tool,mkdocs-material,9.7.6)
