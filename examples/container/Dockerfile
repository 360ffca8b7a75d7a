# Wraps an application in any language with kubectl-distlock. From the repository root:
# docker build -f examples/container/Dockerfile --build-arg DISTLOCK_IMAGE=registry.example.com/distlock:dev -t reports .
ARG DISTLOCK_IMAGE
FROM $DISTLOCK_IMAGE AS distlock

FROM debian:stable-slim
COPY --from=distlock /usr/local/bin/kubectl-distlock /usr/local/bin/
COPY examples/container/report.sh /usr/local/bin/
USER 65532:65532
ENTRYPOINT ["kubectl-distlock", "run", "reports", "--", "report.sh"]
