# `make docs` builds the site. hooks.py takes its navigation from docs/README.md.
site_name: DistLock
docs_dir: ../../docs
site_dir: ../../bin/site
hooks: [hooks.py]
validation: {anchors: warn, omitted_files: warn}
# The site loads nothing from other hosts. So it has no web fonts, and no repo_url, for which the theme would query GitHub.
theme:
  name: material
  font: false
  icon: {logo: material/lock}
  features: [content.code.copy, navigation.footer, navigation.indexes, navigation.sections, navigation.top, search.highlight]
  palette:
  - media: "(prefers-color-scheme: light)"
    scheme: default
    toggle: {icon: material/weather-night, name: Use the dark theme}
  - media: "(prefers-color-scheme: dark)"
    scheme: slate
    toggle: {icon: material/weather-sunny, name: Use the light theme}
plugins:
- search: {separator: '[\s\-,:()"`/.]+'} # by default, "ahead" would not find distlock.dev/ahead
markdown_extensions:
- toc: {permalink: true}
- pymdownx.highlight
- pymdownx.superfences:
    custom_fences:
    - name: mermaid
      class: mermaid
      format: !!python/name:pymdownx.superfences.fence_code_format
