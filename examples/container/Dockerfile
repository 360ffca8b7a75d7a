# Wraps an application in any language with kubectl-distlock. From the repository root:
# docker build -f examples/container/Dockerfile -t reports .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY api/ api/
COPY cmd/ cmd/
COPY config/policy/ config/policy/
COPY internal/ internal/
COPY lock/ lock/
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w" -o /kubectl-distlock ./cmd/kubectl-distlock

FROM debian:stable-slim
COPY --from=build /kubectl-distlock /usr/local/bin/
COPY examples/container/report.sh /usr/local/bin/
USER 65532:65532
ENTRYPOINT ["kubectl-distlock", "run", "reports", "--", "report.sh"]
