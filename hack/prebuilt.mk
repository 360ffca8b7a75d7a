# The tools that conda-forge has prebuilt. Without a conda client, the same versions are built from source.

# prebuilt installs the target. Its arguments are the conda-forge package, the version and the Go package.
prebuilt = hack/tool.sh $(@F) $(1)=$(2) go install $(3)@v$(2)

$(GOLANGCI_LINT): hack/prebuilt.mk
	$(call prebuilt,golangci-lint,2.12.2,github.com/golangci/golangci-lint/v2/cmd/golangci-lint)

$(ACTIONLINT): hack/prebuilt.mk
	$(call prebuilt,actionlint,1.7.12,github.com/rhysd/actionlint/cmd/actionlint)

$(HELM): hack/prebuilt.mk
	$(call prebuilt,kubernetes-helm,3.19.0,helm.sh/helm/v3/cmd/helm)

$(HELM4): hack/prebuilt.mk
	PROGRAM=helm $(call prebuilt,kubernetes-helm,4.2.0,helm.sh/helm/v4/cmd/helm)

bin/go-licenses: hack/prebuilt.mk
	$(call prebuilt,go-licenses,2.0.1,github.com/google/go-licenses/v2)

$(KUSTOMIZE): hack/prebuilt.mk
	$(call prebuilt,kustomize,5.8.1,sigs.k8s.io/kustomize/kustomize/v5)
