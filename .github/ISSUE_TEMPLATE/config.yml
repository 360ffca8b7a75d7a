contact_links:
- name: Report a vulnerability
  url: https://github.com/distlock-dev/distlock/security/advisories/new
  about: Report vulnerabilities privately instead of opening an issue.
