# syntax=docker/dockerfile:1
# A non-root image with the static controller, and the plugin for sidecars (docs/services/agent.md). For several platforms:
# docker buildx build --platform linux/amd64,linux/arm64 .
FROM gcr.io/distroless/static:nonroot AS base
LABEL org.opencontainers.image.source=https://github.com/distlock-dev/distlock \
      org.opencontainers.image.licenses=Apache-2.0
USER 65532:65532
ENTRYPOINT ["/manager"]

# A release uses the binaries and the licenses that .goreleaser.yaml builds.
FROM base AS release
ARG TARGETPLATFORM
ARG LICENSES=bin/licenses
COPY $LICENSES /licenses
COPY $TARGETPLATFORM/manager /manager
COPY $TARGETPLATFORM/kubectl-distlock /usr/local/bin/kubectl-distlock

FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src

# Modules first: they change less often than the code.
COPY go.mod go.sum ./
RUN --mount=type=cache,target=/go/pkg/mod go mod download

COPY main.go ./
COPY api/ api/
COPY cmd/ cmd/
COPY config/policy/ config/policy/
COPY controllers/ controllers/
COPY internal/ internal/
COPY lock/ lock/

ARG TARGETOS
ARG TARGETARCH
ARG VERSION=devel
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH \
    go build -trimpath -ldflags "-s -w -X main.version=$VERSION" -o /programs/ . ./cmd/kubectl-distlock

FROM base
COPY --from=build /programs/distlock /manager
COPY --from=build /programs/kubectl-distlock /usr/local/bin/kubectl-distlock
